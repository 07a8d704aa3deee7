# shellcheck shell=bash disable=SC2154
# The steps that upgrade.sh runs as root on each machine. Each can be repeated.
# It sets 'release', 'sha256' (only for a fleet) and 'installer', the text of install.sh.
set -euo pipefail

# Tests give each machine a root folder of its own.
prefix=${DESTDIR:-}/usr/local
fleet=${DESTDIR:-}/etc/shoal/fleet.json
export SHOAL_DIR=${DESTDIR:-}/var/lib/shoal
# Beside the command, so that a rename replaces it.
staged=$prefix/bin/.shoal-upgrade
# How long a peer may take to start, and then the mesh to become healthy.
wait_seconds_max=${SHOAL_UPGRADE_SECONDS:-300}

# Fetches and verifies the release, and prints only its version. The peer keeps running.
step_stage() {
  [[ $(systemctl show --property ExecStart --value shoal) == *"path=$prefix/bin/shoal "* ]] ||
    fail "this machine has no shoal.service that runs $prefix/bin/shoal"
  refuse_drain
  rm -rf "$staged"
  mkdir -p "$staged/bin"
  if [ -n "$sha256" ]; then
    fetch_for_fleet
  elif [ -e "$fleet" ]; then
    fail "this machine belongs to a fleet: give --sha256 and the binary's URL"
  else
    sh -c "$installer" install.sh "$release" --dir "$staged/bin" >/dev/null
  fi
  local old new
  new=$("$staged/bin/shoal" --version)
  old=$("$prefix/bin/shoal" --version 2>/dev/null) || old=$new
  printf '%s\n' "$old" "$new" | sort --version-sort --check=quiet ||
    fail "$new is older than the installed $old, and may not read its data"
  echo "$new"
}

step_stop() {
  systemctl stop shoal
}

step_install() {
  mv -f "$staged/bin/shoal" "$prefix/bin/shoal"
  [ ! -e "$staged/fleet.json" ] || mv -f "$staged/fleet.json" "$fleet"
  if [ -d "$staged/share/doc/shoal" ]; then
    rm -rf "$prefix/share/doc/shoal"
    mkdir -p "$prefix/share/doc"
    mv "$staged/share/doc/shoal" "$prefix/share/doc/"
  fi
  rm -rf "$staged"
  # After a power failure, the old binary must not start on data that the new one has written.
  sync --file-system "$prefix/bin"
}

step_start() {
  systemctl start --no-block shoal
  eventually "$prefix/bin/shoal" status >/dev/null
}

step_check() {
  eventually "$prefix/bin/shoal" health
}

# A member with --drain leaves the mesh when it is stopped, and all members would do so at once.
refuse_drain() {
  local pid
  pid=$(systemctl show --property MainPID --value shoal)
  if grep -qszx -e --drain "/proc/$pid/cmdline" && ! grep -qszx -e --guest "/proc/$pid/cmdline"; then
    fail "the peer runs with --drain: remove that option, and restart it with 'systemctl kill --signal KILL shoal'"
  fi
}

# Uses the machine's own identity, as tofu/machine/prepare.sh does.
fetch_for_fleet() {
  [ -e "$fleet" ] || fail "this machine belongs to no fleet: name a release's folder or URL, without --sha256"
  jq --arg url "$release" --arg sum "$sha256" '.binary_url = $url | .binary_sha256 = $sum' "$fleet" >"$staged/fleet.json"
  setting() { jq -er --arg name "$1" '.[$name]' "$staged/fleet.json"; }
  # shellcheck source=/dev/null
  . "$prefix/lib/shoal/cloud.sh" >&2
  fetch_binary "$staged/bin/shoal" >&2
  echo "$sha256  $staged/bin/shoal" | sha256sum --check --status || fail "$release does not have the checksum $sha256"
  chmod 0755 "$staged/bin/shoal"
}

# eventually COMMAND...: repeats a command until it succeeds, and prints its last output.
eventually() {
  local output deadline=$((SECONDS + wait_seconds_max))
  until output=$("$@" 2>&1); do
    ((SECONDS < deadline)) || fail "$output"
    sleep 1
  done
  echo "$output"
}

fail() {
  echo "$1" >&2
  exit 1
}
