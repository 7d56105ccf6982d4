package large

import (
	"fmt"
	"strings"
	"testing"
)

type hostWithRoom struct {
	Host
	mib int64
}

func (h hostWithRoom) HasRoom(bytes int64) bool { return bytes <= h.mib<<20 }

func TestCheckRoomReportsShortfall(t *testing.T) {
	for room, want := range map[int64]string{52: "<nil>", 51: "about 1 MiB more", 21: "about 31 MiB more"} {
		s := staging{Committer: &Committer{Board: NewBoard(nil), Host: hostWithRoom{mib: room}}, tx: &Transaction{Volume: 10 << 20}, bytes: 10 << 20}
		if got := fmt.Sprint(s.checkRoom()); !strings.Contains(got, want) {
			t.Errorf("with %d MiB: %s, want %s", room, got, want)
		}
	}
}

func TestCheckRoomCountsOtherTransactions(t *testing.T) {
	s := staging{Committer: &Committer{Board: NewBoard(nil), Host: hostWithRoom{mib: 80}}, tx: &Transaction{}, id: 1}
	for applied, fits := range []bool{false, false, true, true} {
		s.Board.Publish(1, Records{{ID: 1, Group: 1, Space: 1 << 40}, {ID: 2, Group: 1, Space: 90 << 20, Chunk: applied, Chunks: 3}})
		if err := s.checkRoom(); (err == nil) != fits {
			t.Errorf("after %d of 3 chunks: %v", applied, err)
		}
	}
}
