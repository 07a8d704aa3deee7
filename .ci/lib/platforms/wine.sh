# shellcheck shell=bash
# Runs Windows programs under Wine. It needs .ci/lib.sh, and Debian's packages wine and wine64.

# Points `wine` at a Windows 10 prefix in the cache, and creates the prefix if it is missing.
need_wine() {
  export WINEPREFIX=$cache/wine WINEDEBUG=-all
  # Wine would otherwise offer to download .NET and a browser engine, and add entries to the desktop's menu.
  export WINEDLLOVERRIDES='mscoree,mshtml,winemenubuilder.exe='
  forget_if_deleted wine
  once create_wine_prefix "$WINEPREFIX"
}

create_wine_prefix() {
  WINEPREFIX=$1 wine wineboot --init &>/dev/null && WINEPREFIX=$1 wine winecfg -v win10 &>/dev/null
}

# Prints the name under which Windows programs see a path of this machine.
windows_path() {
  local path
  path=$(realpath -m "$1")
  echo "Z:${path//\//\\}"
}
