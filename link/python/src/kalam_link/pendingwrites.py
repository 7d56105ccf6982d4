"""Optimistic writes that are neither confirmed nor rolled back."""

from __future__ import annotations

from dataclasses import dataclass, field

from .order import Turn
from .position import covers
from .result import Column
from .rowlist import RowList
from .values import Row


@dataclass(eq=False)
class Write:
    """The requests of one optimistic block."""

    number: int
    positions: list[str] = field(default_factory=list)
    finished: bool = False
    first: Turn | None = None
    """Of its first write, which the others follow."""

    def unanswered(self) -> Turn | None:
        """Return the first write, unless the block has had a response."""
        return None if self.finished or self.positions or not self.first or self.first.left else self.first


@dataclass
class State:
    """The rows of all live results at one position."""

    position: str
    earlier: list[Write]
    """Writes that had finished when the state was requested."""
    results: dict[RowList, tuple[list[Row], list[Column]]]
    later: set[Write] = field(default_factory=set)
    """Writes that had not reached the server when the state arrived."""

    def includes(self, write: Write) -> bool | None:
        """Report whether the rows include a write; None if they may include a part of it."""
        if write in self.earlier:
            return True
        if write in self.later and not write.finished:
            return False
        covered = {covers(self.position, position) for position in write.positions}
        return covered.pop() if write.finished and len(covered) == 1 else None


class PendingWrites:
    """Decides when a state is shown, and which writes it confirms.

    A state can arrive before the response to a write that it includes. It then waits, or the write
    would appear twice.
    """

    def __init__(self) -> None:
        self.pending: set[Write] = set()
        self._count = 0
        self._shown = ""  # the position of the rows
        self._waiting: dict[int, State] = {}  # the latest, by the number of writes that began before it

    def begin(self) -> Write:
        self._count += 1
        self.pending.add(write := Write(self._count))
        return write

    def finish(self, write: Write, failed: bool) -> None:
        """End a block. The rows may already include a write that was repeated with its key."""
        write.finished = True
        if failed or (write.positions and all(covers(self._shown, position) for position in write.positions)):
            self.pending.discard(write)

    def finished(self) -> list[Write]:
        return [write for write in self.pending if write.finished]

    def offer(self, state: State) -> None:
        state.later = {w for w in self.pending if (turn := w.unanswered()) and not turn.attempted}
        self._waiting[self._count] = state

    def delays(self) -> bool:
        return bool(self._waiting)

    def unblock(self) -> None:
        """Remove the writes that delay the latest state.

        A large write remains, because a slow upload is much more likely than a slow response.
        """
        for count, state in list(self._waiting.items())[-1:]:
            state.later |= {w for w in self.pending if (turn := w.unanswered()) and (turn.large or not turn.attempted)}
            self.pending = {w for w in self.pending if w.number > count or state.includes(w) is not None}

    def withdraw(self, rows: RowList) -> None:
        """Prevent waiting states from reporting a list as connected."""
        for state in self._waiting.values():
            state.results.pop(rows, None)
        self._waiting = {count: state for count, state in self._waiting.items() if state.results}

    def take(self) -> State | None:
        """Return the latest state that can be shown, and remove the writes that it includes."""
        for count, state in reversed(self._waiting.items()):
            if all(write.number > count or state.includes(write) is not None for write in self.pending):
                self._waiting = {n: later for n, later in self._waiting.items() if n > count}
                self.pending = {write for write in self.pending if not state.includes(write)}
                self._shown = state.position
                return state
        return None
