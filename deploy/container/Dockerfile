# Builds an image of this checkout. In its root, run `docker build -f deploy/container/Dockerfile -t cairn .`

FROM node:24-bookworm-slim AS build
WORKDIR /src
COPY package.json package-lock.json ./
# Native modules ship prebuilt for this platform.
RUN npm ci --ignore-scripts
COPY . .
RUN npm run build && npm prune --omit=dev --ignore-scripts

FROM node:24-bookworm-slim
WORKDIR /app
COPY --from=build /src/package.json /src/README.md /src/CHANGELOG.md /src/SECURITY.md /src/LICENSE ./
COPY --from=build /src/bin ./bin
COPY --from=build /src/docs ./docs
COPY --from=build /src/proto ./proto
COPY --from=build /src/dist ./dist
COPY --from=build /src/node_modules ./node_modules
RUN ln -s /app/bin/cairn /usr/local/bin/cairn && install -d -o node -g node -m 750 /data
USER node
VOLUME /data
EXPOSE 9000
STOPSIGNAL SIGTERM
# Liveness: an orchestrator restarts a container that fails this check. Load balancers should use /healthz.
HEALTHCHECK --start-period=60s --interval=15s --timeout=5s \
  CMD ["node", "-e", "fetch('http://127.0.0.1:9000/livez').then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))"]
ENTRYPOINT ["cairn"]
# The server needs an account to start. Create the first one with
# `docker run -i -v cairn:/data cairn user add root --role admin --data /data`.
# The stop timeout must be longer than the drain time: `docker stop --time 60`.
CMD ["serve", "--listen", "0.0.0.0:9000", "--data", "/data", "--drain-seconds", "30"]
