"""Build hooks. A wheel is pure Python, unless `cargo xtask dist` names a binary for it."""

import os
import platform
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

# In a checkout, these link to files outside the package.
LINKS = ("LICENSE", "alluvium/protocol.bin")


class PackageHook(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if self.target_name == "sdist":
            included = build_data["force_include"]
            for name in LINKS:
                link = Path(self.root, name)
                included.pop(str(link), None)
                included[str(link.resolve())] = name
        elif binary := os.environ.get("ALLUVIUM_WHEEL_BINARY"):
            # The binary runs on the glibc that it was built with, and on later ones.
            glibc = os.environ.get("ALLUVIUM_WHEEL_GLIBC") or platform.libc_ver()[1]
            build_data["tag"] = f"py3-none-manylinux_{glibc.replace('.', '_')}_{platform.machine()}"
            build_data["pure_python"] = False
            build_data["shared_scripts"] = {binary: "alluvium"}
