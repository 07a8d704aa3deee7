#!/bin/sh
# Installs the command 'shoal' from the files of a release. Run it again to replace the command.
set -eu

usage() {
  cat <<'END'
Usage: sh install.sh FOLDER-OR-URL [--dir DIR]

Takes the binary for this machine from a folder or URL with the files of a release,
checks it against SHA256SUMS there, and installs it as DIR/shoal.
If DIR is PREFIX/bin, the manual and the licences go to PREFIX/share/doc/shoal.

  --dir DIR   where the command goes [default: ~/.local/bin]
END
}

# fail MESSAGE HINT
fail() {
  printf 'error: %s\nhint: %s\n' "$1" "$2" >&2
  exit 1
}

misuse() {
  printf 'error: %s\n\n' "$1" >&2
  usage >&2
  exit 2
}

has() { command -v "$1" >/dev/null 2>&1; }

read_arguments() {
  release='' dir=${HOME:+$HOME/.local/bin}
  while [ $# -gt 0 ]; do
    case $1 in
      -h | --help) usage && exit 0 ;;
      --dir=*) dir=${1#--dir=} ;;
      --dir)
        [ $# -gt 1 ] || misuse "--dir needs a folder"
        dir=$2 && shift
        ;;
      -*) misuse "there is no option $1" ;;
      *)
        [ -z "$release" ] || misuse "one folder or URL is enough"
        release=$1
        ;;
    esac
    shift
  done
  [ -n "$release" ] || misuse "name the folder or URL of a release"
  [ -n "$dir" ] || misuse "name a folder with --dir"
  # Shells leave the tilde of --dir=~/bin as it is.
  case $dir in /*) ;; \~ | \~/*) dir=$HOME${dir#?} ;; *) dir=$PWD/${dir#./} ;; esac
  release=${release%/} dir=${dir%/}
}

check_machine() {
  [ "$(uname -s)" = Linux ] ||
    fail "a release has a binary for Linux only, and this is $(uname -s)" "on Windows, use WSL 2; on macOS, $compile"
  case $(ldd --version 2>&1 || true) in
    *musl*) fail "the binary needs glibc, and this system has musl" "$compile" ;;
  esac
  has sha256sum || fail "sha256sum is not installed" "install the package coreutils"
  case $release in
    *://*)
      has curl || has wget ||
        fail "neither curl nor wget is installed" "install one, or copy the files here and name their folder"
      ;;
  esac
}

# read_file NAME: prints a file of the release.
read_file() {
  case $release in
    *://*)
      if has curl; then
        curl --fail --silent --show-error --location "$release/$1"
      else
        wget -q -O - "$release/$1"
      fi
      ;;
    *) cat -- "$release/$1" ;;
  esac
}

# fetch NAME HINT: copies a file of the release to the scratch folder.
fetch() {
  # Through a pipe, because a curl from snap may not write to hidden folders.
  { read_file "$1" || : >"$scratch/unread"; } | cat >"$scratch/$1" ||
    fail "cannot write to $dir" "make room there, or choose another folder with --dir"
  [ ! -e "$scratch/unread" ] || fail "cannot read $release/$1" "$2"
}

# Sets 'name' and 'sum' to those of the one binary for this machine, and 'manual' and 'manual_sum' likewise.
choose_binary() {
  name='' sum='' manual='' manual_sum='' has_sums=''
  machine=$(uname -m)
  while read -r its_sum its_name || [ -n "$its_sum" ]; do
    [ ${#its_sum} = 64 ] || continue
    has_sums=yes
    # Tools on Windows write a star before the name, and a carriage return after it.
    its_name=${its_name#\*} && its_name=${its_name%"$(printf '\r')"}
    case $its_name in
      */*) ;;
      shoal-*-manual.tar.gz) manual=$its_name manual_sum=$its_sum ;;
      shoal-*-"$machine"-linux)
        [ -z "$name" ] || fail "$release/SHA256SUMS lists both $name and $its_name" "keep one release in a folder"
        name=$its_name sum=$its_sum
        ;;
    esac
  done <"$scratch/SHA256SUMS"
  [ -n "$has_sums" ] || fail "$release/SHA256SUMS holds no checksums" "$name_release"
  [ -n "$name" ] || fail "$release/SHA256SUMS lists no binary for $machine Linux" "$compile"
}

check_binary() {
  found=$(sha256sum <"$scratch/$name")
  found=${found%% *}
  [ "$found" = "$sum" ] ||
    fail "$name has the checksum $found, but SHA256SUMS says $sum" "nothing was installed; copy the release again"
  chmod 755 "$scratch/$name"
  [ -x "$scratch/$name" ] || fail "the file system of $dir lets no program run" "choose another folder with --dir"
  version=$("$scratch/$name" --version) || fail "$name does not run from $dir on this machine" "$compile"
}

report() {
  echo "installed $version as $dir/shoal"
  [ "$replaced" = "$version" ] ||
    echo "note: it replaces $replaced; stop all peers of a mesh before you start any with it: see docs/operate/upgrade.md"
  first=$(command -v shoal || true)
  case :$PATH: in
    *:"$dir":* | *:"$dir"/:*)
      cmp -s "$first" "$dir/shoal" || echo "note: $first comes before it on PATH"
      ;;
    *) echo "note: $dir is not on PATH; add it with: export PATH=\"$dir:\$PATH\"" ;;
  esac
}

# The command works without its manual, so a failure here is only a note.
install_manual() {
  [ -n "$manual" ] || return 0
  case $dir in ?*/bin) place=${dir%/bin}/share/doc/shoal ;; *) return 0 ;; esac
  if read_file "$manual" | cat >"$scratch/$manual" &&
    [ "$(sha256sum <"$scratch/$manual")" = "$manual_sum  -" ] && has tar &&
    mkdir -p "$place" && rm -rf "$place/docs" && tar -xzf "$scratch/$manual" -C "$place" --strip-components 1; then
    echo "its manual begins at $place/docs/README.md"
  else
    echo "note: the manual was not installed in $place; it needs tar, and $manual as SHA256SUMS lists it"
  fi
}

# A script that was downloaded in part does nothing.
main() {
  compile="build Shoal from its source: see docs/start/install.md"
  name_release="name the folder or URL that holds SHA256SUMS and the files that it lists"
  read_arguments "$@"
  check_machine
  [ ! -d "$dir/shoal" ] || fail "$dir/shoal is a folder" "choose another place with --dir"
  # Beside the command, so that a rename replaces it: at once, and also while it runs.
  { mkdir -p "$dir/" && scratch=$(mktemp -d "$dir/.shoal-install.XXXXXX"); } ||
    fail "cannot write to $dir" "choose another folder with --dir, or run this with sudo"
  trap 'rm -rf "$scratch"' EXIT
  trap 'exit 1' HUP INT TERM
  fetch SHA256SUMS "$name_release"
  choose_binary
  fetch "$name" "try again, and check that the file lies beside SHA256SUMS"
  check_binary
  replaced=$("$dir/shoal" --version 2>/dev/null </dev/null) || replaced=$version
  mv -f "$scratch/$name" "$dir/shoal"
  report
  install_manual
}

main "$@"
