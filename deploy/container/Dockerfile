# Builds an image from this checkout's release archive. In its root, run `docker build -f deploy/container/Dockerfile -t cairn .`

FROM node:26-trixie-slim AS build
WORKDIR /src
COPY package.json package-lock.json ./
# Native modules ship prebuilt for this platform.
RUN npm ci --ignore-scripts
COPY . .
RUN npm run release && mkdir /app && tar -xzf dist-release/*.tar.gz -C /app --strip-components 1

FROM debian:trixie-slim
# Node needs this library.
RUN apt-get update && apt-get install -y --no-install-recommends libatomic1 && rm -r /var/lib/apt/lists
WORKDIR /app
COPY --from=build /app ./
RUN ln -s /app/bin/cairn /app/runtime/node /usr/local/bin/ \
  && useradd --uid 1000 --user-group --create-home node \
  && install -d -o node -g node -m 750 /data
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
