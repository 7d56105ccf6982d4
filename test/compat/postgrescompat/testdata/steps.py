"""Reports the steps of an application to the Go test."""

import os
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from unittest import TestCase

URL = os.environ["DATABASE_URL"]
equal = TestCase().assertEqual
raises = TestCase().assertRaises


@contextmanager
def step(name: str) -> Iterator[None]:
    try:
        yield
    except Exception:  # noqa: BLE001
        print(f"{traceback.format_exc(limit=2)}failed: {name}", flush=True)
    else:
        print(f"ok: {name}", flush=True)
