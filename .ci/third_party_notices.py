"""Prints the licences and notices of the crates that the `shoal` binary contains on this platform.

The texts come from the crates' own packages, including those of bundled C libraries. Equal texts are printed once.
The script fails if it finds no licence text for a crate.
"""

import json
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
LICENSE_NAME = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)
CODE_SUFFIXES = {".c", ".go", ".h", ".py", ".rs", ".sh", ".toml", ".yml"}
UNLINKED_FOLDERS = {".github", "benches", "contrib", "examples", "programs", "tests"}
COPYRIGHT_COMMENT = re.compile(r"^[/* ]+(Copyright .*\d{4}.*)$", re.MULTILINE)

# These crates are published without a licence file, and share a repository with a crate that has it.
SAME_LICENSE_AS = {"alloc-stdlib": "alloc-no-stdlib"}

INTRODUCTION = """Third-party notices for Shoal

The shoal binary contains the Rust standard library (Copyright The Rust Project Contributors, MIT OR Apache-2.0)
and the crates below. The source code of each crate is available at the address beside it.
Their licences and notices follow the list. Where a crate or a bundled library offers a choice of licences,
all of them are reproduced. Some texts cover only parts of a bundled project that Shoal does not contain,
such as the scripts of XZ Utils.
"""

Package = dict[str, Any]


def main() -> None:
    packages = linked_packages()
    by_name = {package["name"]: package for package in packages}
    users: dict[str, list[str]] = defaultdict(list)
    lines = [INTRODUCTION]
    for package in packages:
        name = package["name"]
        version = package["version"]
        lines.append(f"{name} {version} ({package['license']}): https://crates.io/crates/{name}/{version}")
        texts = packaged_texts(by_name[SAME_LICENSE_AS.get(name, name)]) or standard_texts(package)
        for origin, text in texts.items():
            users[text.strip("\n")].append(f"{name} {version}: {origin}")
    for text, origins in users.items():
        lines += ["", "=" * 80, *origins, "-" * 80, text]
    sys.stdout.buffer.write("\n".join([*lines, ""]).encode())


def linked_packages() -> list[Package]:
    """Uses `cargo tree`, because `cargo metadata` also lists optional dependencies that are not enabled."""
    tree = cargo("tree", "--package=shoal", "--edges=normal,no-proc-macro", "--prefix=none", "--format={p}")
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    packages = json.loads(cargo("metadata", "--format-version=1"))["packages"]
    return [it for it in packages if it["source"] and (it["name"], f"v{it['version']}") in linked]


def packaged_texts(package: Package) -> dict[str, str]:
    """Returns the licence and notice files of a package, by their paths in it."""
    folder = Path(package["manifest_path"]).parent
    texts = {}
    for path in sorted(folder.rglob("*")):
        relative = path.relative_to(folder)
        is_license = any(LICENSE_NAME.match(part) for part in relative.parts) and path.suffix not in CODE_SUFFIXES
        if is_license and path.is_file() and UNLINKED_FOLDERS.isdisjoint(relative.parts):
            text = read(path)
            # Some packages contain only the target path of a symbolic link.
            if not text.startswith("../"):
                texts[relative.as_posix()] = text
    return texts


def standard_texts(package: Package) -> dict[str, str]:
    """Returns the standard text of the declared licence, for a package without a licence file."""
    choices = re.split(r" OR |\s*/\s*", package["license"] or "")
    if "Apache-2.0" in choices:
        return {"standard text of Apache-2.0": read(ROOT / "LICENSE-APACHE")}
    if "MIT" in choices:
        mit = read(ROOT / "LICENSE-MIT")
        terms = mit[mit.index("Permission is hereby granted") :]
        return {"standard text of MIT": f"{copyright_lines(package)}\n\n{terms}"}
    sys.exit(
        f"error: {package['name']} has no licence file, and there is no standard text for {package['license']}\n"
        f"hint: extend SAME_LICENSE_AS or standard_texts in {__file__}"
    )


def copyright_lines(package: Package) -> str:
    """Returns the copyright lines in a package's source files, or else one that names its authors."""
    sources = Path(package["manifest_path"]).parent.glob("src/**/*.rs")
    lines = {line for path in sources for line in COPYRIGHT_COMMENT.findall(read(path))}
    authors = ", ".join(package["authors"]) or f"the authors of {package['name']}"
    return "\n".join(sorted(lines)) or f"Copyright (c) {authors}"


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace")


def cargo(*arguments: str) -> str:
    return subprocess.check_output(["cargo", *arguments, "--locked", "--quiet"], cwd=ROOT, encoding="utf-8")


if __name__ == "__main__":
    main()
