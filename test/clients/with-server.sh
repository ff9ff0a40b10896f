#!/usr/bin/env bash
# with-server.sh COMMAND...: runs a command with a fresh server at 127.0.0.1:9000. Requires its own network namespace.
set -euo pipefail
directory=$(mktemp -d)
trap 'kill "$server" && wait "$server" || true; rm -rf "$directory"' EXIT
ip link set lo up
cairn=$(dirname "$0")/../../dist-test/bin/cairn
exec 3< <(exec node "$cairn" serve --listen 127.0.0.1:9000 --data "$directory" --durability memory --workers 0)
server=$!
read -r _ <&3
"$@"
