# shellcheck shell=bash
# Tests the Python client under Wine, with a Python for Windows, against peers on this machine.
source "$root/.ci/lib/platforms/wine.sh"

windows_python=platforms/windows-python
peer_python=platforms/peer-python

install_python() {
  local version packages
  debian_packages wine wine64
  need_wine
  venv "$peer_python" --no-compile cloudpickle pyarrow numpy joblib dask pytest colorama tzdata
  # Pickles need the same versions on both sides.
  version=$("$cache/$peer_python/bin/python" -c 'import sysconfig; print(sysconfig.get_python_version())')
  mapfile -t packages < <("$cache/$peer_python/bin/pip" freeze)
  conda_forge "$windows_python" --platform win-64 "python=$version"
  # micromamba puts pip into `lib`, which Wine would confuse with `Lib`.
  rm -rf "${cache:?}/$windows_python/lib"
  once "$cache/$peer_python/bin/pip" install --quiet --disable-pip-version-check --no-compile --upgrade \
    --target "$cache/$windows_python/Lib/site-packages" --platform win_amd64 --only-binary=:all: pip "${packages[@]}"
}

# Starts a peer that serves HTTPS until this script ends, and exports what a client needs to reach it.
start_secure_peer() {
  secure_peer=$(mktemp -d)
  trap 'SHOAL_DIR=$secure_peer "$SHOAL" down >/dev/null; rm -rf "$secure_peer"' EXIT
  local -x SHOAL_DIR=$secure_peer
  "$SHOAL" up -d --new --no-mdns --allow-exec --listen 127.0.0.1:0 --gateway 127.0.0.1:0 --https 127.0.0.1:0 &>/dev/null
  SECURE_PEER=$(<"$secure_peer/peer.json")
  SECURE_KEY=$("$SHOAL" key new windows --exec)
  SECURE_PIN=$("$SHOAL" cert --pin)
  export SECURE_PEER SECURE_KEY SECURE_PIN
}

# PYTEST_ADDOPTS selects tests.
test_python() {
  need_wine
  unset SHOAL_PEER SHOAL_KEY
  PATH=$cache/$peer_python/bin:$PATH
  start_secure_peer
  # With pipes, Python's standard streams are the same in a terminal and in a log.
  : | "$SHOAL" dev -n 2 --allow-exec -- \
    env PYTHONPATH="$(windows_path python/src)" wine "$cache/$windows_python/python.exe" \
    -m pytest --quiet -p no:cacheprovider tests/windows_client 2>&1 | cat
}
