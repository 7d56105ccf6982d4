"""Passes results from a test process to run.py, and summarizes them."""

import json
import os
import re
from collections import defaultdict

Results = dict[str, str]  # the output of each test, which is empty if the test passed


def record(test: str, failure: str) -> None:
    with open(os.environ["RESULTS"], "a") as file:
        print(json.dumps([test, failure]), file=file)


def cause(output: str) -> str:
    """Returns the first server error of a failure, without the type name or the value."""
    if error := re.search(
        r"(?:ERROR: +|FATAL: +|psycopg\.errors\.\w+: |, Message:\")(.+?)(?: \(SQLSTATE|\", Detail|$)",
        output,
        re.MULTILINE,
    ):
        message = re.sub(r'type ("\S+"|with OID \d+) does not', "a type does not", error[1])
        return re.sub(r'(?<=: )".*', "...", message)[:120]
    if re.search("test timed out|Failed: Timeout", output):
        return "timeout"
    return "not run" if output.startswith("not run") else "a different result or error"


def report(suite: str, results: Results) -> None:
    causes = defaultdict(list)
    for test, output in results.items():
        if output:
            causes[cause(output)].append(test)
    passed = list(results.values()).count("")
    print(f"{suite}: {passed} of {len(results)} tests that pass on PostgreSQL ({passed / len(results):.1%})")
    for name, tests in sorted(causes.items(), key=lambda item: -len(item[1])):
        print(f"{len(tests):6}  {name}  ({tests[0][:80]})", flush=True)
