"""Adds the binary that `cargo xtask dist` names to the wheel. Otherwise it is pure Python."""

import os
import platform
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class BinaryHook(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if binary := os.environ.get("ALLUVIUM_WHEEL_BINARY"):
            # The binary runs on the glibc that it was built with, and on later ones.
            glibc = platform.libc_ver()[1].replace(".", "_")
            build_data["tag"] = f"py3-none-manylinux_{glibc}_{platform.machine()}"
            build_data["pure_python"] = False
            build_data["shared_scripts"] = {binary: "alluvium"}
