#!/bin/bash
# Fails unless the peer has a mesh within a minute. Its next start then lists the fleet anew.

for _ in {1..30}; do
  shoal status --json 2>/dev/null | jq -en 'input.mesh' >/dev/null 2>&1 && exit 0
  sleep 2
done
echo "no machine of the fleet has a mesh to join" >&2
exit 1
