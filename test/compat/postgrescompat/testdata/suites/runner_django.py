"""Records the results of Django's test suite."""

from unittest import TestCase, TextTestResult

from django.test.runner import DiscoverRunner
from results import record


class Result(TextTestResult):
    def addSuccess(self, test: TestCase) -> None:
        record(test.id(), "")

    def stopTestRun(self) -> None:
        for test, output in self.errors + self.failures:
            record(getattr(test, "test_case", test).id(), output)  # a subtest fails its test


class Runner(DiscoverRunner):
    def get_resultclass(self) -> type[Result]:
        return Result
