package timekeeper

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

const (
	pathClock  = "/peer/v1/clock"
	askTimeout = 2 * time.Second
)

// ServeHTTP answers a peer with this node's reading.
func (k *Keeper) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	_ = json.NewEncoder(w).Encode(k.reading()) // the peer asks again
}

func (k *Keeper) reading() reading {
	settled := k.settled.Load() // first: Used must not be from before
	now := k.o.System.Now()
	return reading{System: now.UnixMicro(), Used: clock.Micros(k.clock), Settled: settled, Confirmed: isDateOf(k.o.Confirmed, now)}
}

// refreshVoters updates k.voters. Without a majority it keeps the last known ones.
func (k *Keeper) refreshVoters(ctx context.Context) {
	if len(k.voters) > 0 { // the first answer is needed, also on a node that is far behind
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, askTimeout)
		defer cancel()
	}
	members, err := k.log.Load().Members(ctx)
	if err != nil {
		return
	}
	k.voters = k.voters[:0]
	for _, m := range members.List {
		if m.Voter {
			k.voters = append(k.voters, m)
		}
	}
}

// collect asks all voters. The readings refer to the returned instant of the monotonic clock.
func (k *Keeper) collect(ctx context.Context) (vote, time.Time) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	start := clock.System{}.Now()
	v := vote{own: k.reading(), voters: len(k.voters), logTime: k.log.Load().Time()}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, m := range k.voters {
		asking.Go(func() {
			r, err := v.own, error(nil)
			if m.Replica.Node() != k.o.Node {
				r, err = k.ask(ctx, m, start)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				return
			}
			v.readings = append(v.readings, r)
			if _, ok := v.agreed(); ok && !v.own.Settled {
				cancel() // a node that is down must not delay a start
			}
		})
	}
	asking.Wait()
	return v, start
}

// ask returns the reading that m would have given at start.
func (k *Keeper) ask(ctx context.Context, m log.Member, start time.Time) (r reading, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+m.Target+pathClock, nil)
	if err != nil {
		return r, err
	}
	reply, err := k.client.Do(request)
	if err != nil {
		return r, err
	}
	defer reply.Body.Close()
	if err := json.NewDecoder(io.LimitReader(reply.Body, 1<<10)).Decode(&r); err != nil {
		return r, err
	}
	elapsed := time.Since(start)
	if elapsed > askTimeout { // this process was paused
		return r, context.DeadlineExceeded
	}
	r.System -= elapsed.Microseconds() / 2
	r.Used -= elapsed.Microseconds() / 2
	return r, nil
}
