"""Advice on how to install an optional dependency."""

import shutil


def install_advice(extra: str, debian_package: str) -> str:
    with_apt = f", or apt install {debian_package}" if shutil.which("apt") else ""
    return f"pip install 'memberd[{extra}]'{with_apt}"
