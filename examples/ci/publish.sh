#!/bin/sh
# The last step of a CI job: stores the build's outputs as the next version of a name, such as web/main.
# The job's secrets supply CAIRN_SERVER and CAIRN_TOKEN. A later job runs `cairn checkout NAME DIRECTORY`.
set -eu
name=${2:?usage: publish.sh DIRECTORY NAME}

# Even a fresh runner sends only the chunks that the previous version lacks.
tree=$(cairn sync "$1" --name "$name")
echo "stored $name as $tree"

# The digest still means this build after another job has published.
link=$(cairn link "$tree" --tree --expires 7d)
echo "download it without an account: ${link%/}.tar"
