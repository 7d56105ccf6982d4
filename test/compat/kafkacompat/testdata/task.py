"""Task handling and record formatting shared by the Python clients. See doc.go."""

import sys
import threading

RECORDS = 100
LACKS = 3  # exit status for an unsupported feature

Header = tuple[str, str | bytes | None]
Text = str | bytes | None


class Task:
    """The requested operation and its arguments."""

    def __init__(self) -> None:
        self.name, self.servers, self.topic = sys.argv[1:4]
        self.set = dict(arg.split("=", 1) for arg in sys.argv[4:])

    def settings(self, **names: str) -> dict[str, str]:
        """Returns the task's settings under the library's option names."""
        return {theirs: self.set[ours] for ours, theirs in names.items() if ours in self.set}


def pair(i: int, prefix: str = "key") -> tuple[bytes, bytes, list[Header]]:
    """The key, the value and the headers of record i."""
    return f"{prefix}-{i}".encode(), f"value-{i}-{'x' * 100}".encode(), [("n", str(i).encode())]


def text(t: Text) -> str:
    return "-" if t is None else f'"{t.decode() if isinstance(t, bytes) else t}"'


def say(partition: int, offset: int, timestamp: int, key: Text, value: Text, headers: list[Header] | None) -> None:
    """Prints a record. Null is printed as a hyphen."""
    header = "-"
    for name, content in headers or []:
        header = f"{name}={content.decode() if isinstance(content, bytes) else content}"
    print("record", partition, offset, timestamp, text(key), text(value), header, flush=True)


def input_end() -> threading.Event:
    """An event that is set when standard input ends."""
    ended = threading.Event()

    def wait() -> None:
        sys.stdin.read()
        ended.set()

    threading.Thread(target=wait, daemon=True).start()
    return ended


def expect(got: object, want: object, what: str) -> None:
    if got != want:
        sys.exit(f"{what} is {got!r} and not {want!r}")
