package atleast

import (
	"testing"

	"kalamlog.dev/kalam/query/define/connectordef"
)

func TestQueueAnswersOnlyWhatIsVisible(t *testing.T) {
	const running = connectordef.Running
	q := newQueue()
	requests := map[lsn]*request{}
	step := func(p progress, add []lsn, answered ...lsn) {
		t.Helper()
		for _, l := range add {
			requests[l] = q.add(l)
		}
		q.publish(&p)
		for _, l := range answered {
			if len(requests[l].answer) == 0 {
				t.Errorf("%+v does not answer %d", p, l)
			}
			delete(requests, l)
		}
		for l, r := range requests {
			if len(r.answer) > 0 {
				t.Errorf("%+v answers %d", p, l)
			}
		}
	}
	q.remove(q.add(20))
	step(progress{state: running, lsn: 50, pending: true}, []lsn{30, 10, 40, 20})
	step(progress{state: running, lsn: 20}, nil, 10, 20)
	step(progress{state: running, lsn: 30, hidden: true}, []lsn{15}, 15)
	step(progress{state: connectordef.Paused, epoch: 1, lsn: 30, hidden: true}, []lsn{15})
	step(progress{state: running, epoch: 2, lsn: 30}, nil, 15, 30)
	step(progress{state: connectordef.Stopped, epoch: 2, lsn: 30}, nil, 40)
	if len(q.waiting) > 0 {
		t.Errorf("%d requests remain", len(q.waiting))
	}
}
