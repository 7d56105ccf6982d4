"""A pytest plugin that selects psycopg's tests of the server and records their results."""

import pytest
from results import record

# These tests resolve or connect to other hosts, other ports or the default socket. Review the
# suite for more of them when its version changes.
OUTSIDE = (
    "test_change_password",
    "test_connect_args",
    "test_connect_badargs",
    "test_connect_error",
    "test_get_connection_params",
    "test_implicit_gssapi",
    "test_ping",
    "test_resolve",
)
OUTSIDE_FIXTURES = {"proxy", "setpgenv", "fake_resolve", "fail_resolve"}


def pytest_collection_modifyitems(items: list[pytest.Function]) -> None:
    items[:] = [
        item
        for item in items
        if {"conn", "dsn", "svcconn", "with_dsn"} & set(item.fixturenames)
        and not OUTSIDE_FIXTURES & set(item.fixturenames)
        and not item.name.startswith(OUTSIDE)
    ]


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    if not report.passed:
        record(report.nodeid, report.longreprtext or "skipped")
    elif report.when == "call":
        record(report.nodeid, "")
