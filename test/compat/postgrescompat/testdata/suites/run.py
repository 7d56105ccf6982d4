"""Runs the test suites of clients on PostgreSQL and on Kalam: run.py BINARY DIRECTORY SUITE,...

Each part of a suite gets an empty server. DIRECTORY comes from fetch.sh. It keeps PostgreSQL's
results in baseline/, and Kalam's latest results in SUITE.json.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import NamedTemporaryFile, TemporaryDirectory

from results import Results, report

BINARY, HOME = (Path(arg).resolve() for arg in sys.argv[1:3])
PSYCOPG = os.environ.get("PSYCOPG", "")
PORT = "15432"
DSN = f"host=127.0.0.1 port={PORT} user=root dbname=kalam"
ENV = {
    "PATH": f"{max(Path('/usr/lib/postgresql').glob('*/bin'))}:{os.environ['PATH']}",
    "LC_ALL": "C.UTF-8",
    "TZ": "UTC",
    "PGHOST": "127.0.0.1",
    "PGPORT": PORT,
    "PGUSER": "root",
    "PGGSSENCMODE": "disable",
    "PGX_TEST_DATABASE": DSN,
    "PSYCOPG_TEST_DSN": DSN,
    "PYTHONPATH": str(Path(__file__).resolve().parent),
    "PYTHONPYCACHEPREFIX": str(HOME / "pycache"),
    "PYTHONHASHSEED": "0",
}


@contextmanager
def server(reference: bool) -> Iterator[None]:
    with TemporaryDirectory() as data, open(HOME / "server.log", "a") as log:
        user = "nobody" if reference else None
        command = [str(BINARY), "serve", "--data", data, "--postgres", f"127.0.0.1:{PORT}"]
        command += ["--http", "127.0.0.1:0", "--kafka", "127.0.0.1:0"]
        if user:
            shutil.chown(data, user)
            subprocess.check_call(["initdb", "-N", "-Uroot", "-Atrust", data], user=user, cwd=data, env=ENV, stdout=log)
            command = [
                "postgres",
                "-F",
                "-D",
                data,
                "-h",
                "127.0.0.1",
                "-k",
                "",
                "--jit=off",
                "--log_min_messages=panic",
            ]
        with subprocess.Popen(command, user=user, cwd=data, env=ENV, stdout=log, stderr=log) as process:
            try:
                while subprocess.call(["pg_isready", "-qd", DSN], env=ENV):
                    if process.poll() is not None:
                        sys.exit(f"the server did not start: see {log.name}")
                    time.sleep(0.1)
                if reference:
                    subprocess.check_call(["createdb", "kalam"], env=ENV)
                yield
                if process.poll() is not None:
                    print(f"THE SERVER CRASHED: see {log.name}")
            finally:
                process.send_signal(signal.SIGQUIT if reference else signal.SIGKILL)


def run(directory: Path, *command: str, **env: str) -> str:
    done = subprocess.run(["timeout", "300", *command], cwd=directory, env=ENV | env, capture_output=True, check=False)
    return (done.stdout + done.stderr).decode(errors="replace")


def recorded(directory: Path, *args: str) -> Results:
    """Runs Python tests. The entry with an empty name explains the tests that have no result."""
    with NamedTemporaryFile() as file:
        results = {"": "not run: " + run(directory, sys.executable, *args, RESULTS=file.name)[:6000]}
        for test, failure in map(json.loads, file):
            results[test] = results.get(test) or failure
        return results


def pgx(package: str) -> Results:
    """Runs the tests that use the server, each in its own process because a failure may panic."""
    directory = HOME / "pgx" / ("" if package == "pgx" else package)
    source = "".join(file.read_text() for file in sorted(directory.glob("*_test.go")))
    results = {}
    for name, body in re.findall(r"(?ms)^func (Test\w+)(.*?)^}", source):
        if name in ("TestTraceConnect", "TestConnectWithFallback"):  # they connect to other sockets
            continue
        if re.search("PGX_TEST_DATABASE|defaultConnTestRunner|openDB|testWithAllQueryExecModes", body):
            output = run(directory, f"{HOME}/pgx/{package}.test", "-test.v", f"-test.run=^{name}$", "-test.timeout=40s")
            skipped = "--- SKIP" in output and f"--- PASS: {name}/" not in output
            results[f"{package}.{name}"] = (
                "" if f"--- PASS: {name} " in output and not skipped else output[:6000] or "not run"
            )
    return results


def psycopg(file: str) -> Results:
    markers = "not (slow or timing or flakey or subprocess)"
    with TemporaryDirectory() as cache:
        options = ["-p", "select_psycopg", "-o", f"cache_dir={cache}", "-q", "--tb=native", "--timeout=20"]
        return recorded(Path(PSYCOPG), "-m", "pytest", *options, "-m", markers, file)


def psycopg_files() -> list[str]:
    """Omits name resolution, tests of the client alone, and the asyncio copies of other files."""
    omitted = "conninfo|dns|module|typing|tstring|waiting|windows|gevent|free_threading|numpy|shapely|test_.+_async"
    files = (file for part in ("", "pq", "types") for file in Path(PSYCOPG, "tests", part).glob("test_*.py"))
    return sorted(str(file.relative_to(PSYCOPG)) for file in files if not re.search(omitted, file.name))


def django(app: str) -> Results:
    return recorded(HOME / "django/tests", "runtests.py", "--settings=settings_django", "--keepdb", "--parallel=1", app)


def compare(suite: str, test: Callable[[str], Results], parts: list[str]) -> None:
    results: Results = {}
    for part in parts:
        baseline = HOME / "baseline" / suite / f"{part}.json"
        if not baseline.exists():
            baseline.parent.mkdir(parents=True, exist_ok=True)
            with server(reference=True):
                baseline.write_text(json.dumps(test(part), indent=1))
        if expected := [name for name, failure in json.loads(baseline.read_text()).items() if not failure]:
            with server(reference=False):
                got = test(part)
            results |= {name: got.get(name, got.get("", "not run")) for name in expected}
            (HOME / f"{suite}.json").write_text(json.dumps(results, indent=1))
    if not results:
        sys.exit(f"{suite}: no test passes on PostgreSQL: see {HOME}/baseline")
    report(suite, results)


def main() -> None:
    if subprocess.check_output(["ip", "link", "show", "up"]):
        sys.exit("the suites need a new network namespace: use make postgres-suites")
    subprocess.check_call(["ip", "link", "set", "lo", "up"])
    suites = {
        "django": (django, ["basic", "lookup", "aggregation", "transactions"]),
        "pgx": (pgx, ["pgx", "pgconn", "pgtype", "pgxpool", "stdlib"]),
        "psycopg": (psycopg, psycopg_files()),
    }
    for name in sys.argv[3].split(",") if sys.argv[3] else suites:
        if name == "psycopg" and not PSYCOPG:
            print("psycopg: NOT RUN. Its packages omit the tests: set PSYCOPG to a source tree of version 3.3.4")
        else:
            compare(name, *suites[name])


if __name__ == "__main__":
    main()
