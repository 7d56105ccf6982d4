package large

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

type hostWithRoom struct {
	Host
	mib int64
}

func (hostWithRoom) Node() log.NodeID { return 1 }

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

func TestBeginIsOvertakenByADefinition(t *testing.T) {
	define := func(revision uint64, ready bool) *catalog.Catalog {
		b := catalog.NewBuilder(catalog.New(1))
		b.PutTable(&catalog.Table{
			ID: catalog.FirstUserTable, Name: "t", Revision: revision, Indexes: []*catalog.Index{{ID: 1, Ready: ready}},
			Versions: []*row.Schema{{Version: 1}},
		}, 0)
		return b.Catalog()
	}
	for _, onlyReady := range []bool{true, false} {
		c := define(1, false)
		propose := func(_ context.Context, _ log.GroupID, b *mutation.Batch) error {
			c = define(2, onlyReady)
			var cmd command
			if err := decode(b.Mutations[0].Key, &cmd); err != nil || cmd.Tables[0].Revision == 2 {
				return err
			}
			return errRetry("the definition has changed")
		}
		s := staging{
			Committer: &Committer{Host: hostWithRoom{}, Catalog: func() *catalog.Catalog { return c }, Propose: propose}, group: 1,
			tx: &Transaction{Tables: []Table{{ID: catalog.FirstUserTable, Definition: c.TableByID(catalog.FirstUserTable)}}},
		}
		if err := s.begin(t.Context()); (err == nil) != onlyReady {
			t.Errorf("only an index has become ready: %v, but the result is %v", onlyReady, err)
		}
	}
}
