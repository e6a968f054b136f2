#!/usr/bin/env python3
"""Tells clangd how each source is compiled. Every build in the folder `build` runs this.

    clangd_commands.py BUILD_DIR FOLDER

A unity build's compile_commands.json lists only generated files, which include the sources. This writes an entry for
each of those sources to FOLDER/clangd/compile_commands.json, which .clangd names. It keeps the entries that other
presets have written for further sources, such as the tests. Other editors look in FOLDER itself, so that gets a copy,
unless CMake writes its own there.
"""

import json
import os
import pathlib
import re
import sys

# Only the compiler that has made a precompiled header can read it.
PRECOMPILED_HEADER = re.compile(r" (-Xclang )?-include(-pch)? (-Xclang )?\S*cmake_pch\S*")


def sources_of(file: str) -> list[str]:
    return re.findall(r'(?m)^#include "(.*)"', pathlib.Path(file).read_text()) if "/Unity/" in file else [file]


def main() -> None:
    build, folder = map(pathlib.Path, sys.argv[1:])
    target = folder / "clangd/compile_commands.json"
    target.parent.mkdir(exist_ok=True)
    try:
        entries = {entry["file"]: entry for entry in json.loads(target.read_text()) if os.path.exists(entry["file"])}
    except (OSError, ValueError):
        entries = {}
    for entry in json.loads((build / "compile_commands.json").read_text()):
        command = PRECOMPILED_HEADER.sub("", entry["command"])
        for source in sources_of(entry["file"]):
            path = os.path.normpath(source)
            entries[path] = {**entry, "file": path, "command": command.replace(entry["file"], path)}
    draft = build / "clangd_commands.json"  # Several presets may build at once, so the file is replaced in one step.
    for file in [target] if (folder / "CMakeCache.txt").exists() else [target, folder / target.name]:
        draft.write_text(json.dumps(list(entries.values()), indent=1))
        draft.replace(file)


if __name__ == "__main__":
    main()
