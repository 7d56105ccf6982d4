package fetch

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
)

// sessionRequest lists the first partitions of the topic "wide".
func sessionRequest(id, epoch int32, partitions int) *kmsg.FetchRequest {
	q := kmsg.NewPtrFetchRequest()
	q.Version, q.SessionID, q.SessionEpoch = 12, id, epoch
	q.Topics = []kmsg.FetchRequestTopic{{Topic: "wide"}}
	for p := range int32(partitions) {
		q.Topics[0].Partitions = append(q.Topics[0].Partitions, kmsg.FetchRequestTopicPartition{Partition: p})
	}
	return q
}

func TestSessionLimitsAndUsers(t *testing.T) {
	t.Parallel()
	now := clock.NewManual(time.Now())
	const size = sessionBytes + slotBytes + len("wide")
	c := newFetchSessions(now, 4*size)
	fetch := func(user string, id, epoch int32, partitions int) (int32, errcode.Code) {
		now.Move(1)
		s, code := c.acquire(identity.Caller{Name: user}, sessionRequest(id, epoch, partitions))
		if code != errcode.None {
			return 0, code
		}
		defer c.release(s)
		if c.bytes > c.limit {
			t.Fatalf("%d bytes, the limit is %d", c.bytes, c.limit)
		}
		return s.id, errcode.None
	}
	var ann []int32
	for range 5 {
		id, _ := fetch("ann", 0, 0, 1)
		ann = append(ann, id)
	}
	if ann[3] == 0 || ann[4] != 0 {
		t.Fatalf("sessions %v, want four", ann)
	}
	expect := func(what, user string, id, epoch int32, partitions int, want errcode.Code) {
		t.Helper()
		if _, code := fetch(user, id, epoch, partitions); code != want {
			t.Errorf("%s: error %d, want %d", what, code, want)
		}
	}
	expect("another user's session", "bob", ann[0], 1, 0, errcode.FetchSessionIDNotFound)
	expect("closing another user's session", "bob", ann[0], -1, 0, errcode.None)
	expect("its owner afterwards", "ann", ann[0], 1, 0, errcode.None)
	bob, _ := fetch("bob", 0, 0, 1)
	expect("a second user's share", "bob", bob, 1, 0, errcode.None)
	expect("the least recently used session", "ann", ann[1], 1, 0, errcode.FetchSessionIDNotFound)
	expect("growth past the limit", "ann", ann[2], 1, 100, errcode.FetchSessionIDNotFound)
	now.Move(sessionIdle)
	if id, _ := fetch("eve", 0, 0, 30); id == 0 || len(c.byID) != 1 {
		t.Errorf("session %d of %d after the others expired", id, len(c.byID))
	}
	if c.close(); c.bytes != 0 || len(c.byUser) != 0 {
		t.Errorf("%d bytes of %d users remain", c.bytes, len(c.byUser))
	}
}
