package cluster

import (
	"errors"
	"net/http"
	"os"
	"strings"
	"testing"
)

// emptyPeers is a transport to nodes without data files, one of which times out.
type emptyPeers struct {
	silent string
	asked  []string
}

func (p *emptyPeers) RoundTrip(r *http.Request) (*http.Response, error) {
	p.asked = append(p.asked, r.URL.Host)
	if r.URL.Host == p.silent {
		return nil, os.ErrDeadlineExceeded
	}
	return &http.Response{StatusCode: http.StatusNotFound, Body: http.NoBody}, nil
}

func TestUnresponsiveNodeIsAskedLast(t *testing.T) {
	t.Parallel()
	peers := &emptyPeers{}
	f := newFiles(&Cluster{caller: caller{client: &http.Client{Transport: peers}}}, nil)
	for i, c := range []struct{ silent, want string }{{"a", "a b c"}, {"a", "b c a"}, {"", "b c a"}, {"", "a b c"}} {
		*peers = emptyPeers{silent: c.silent}
		err := f.copyFromAny(t.Context(), file{Path: "data/1"}, []string{"a", "b", "c"})
		if got := strings.Join(peers.asked, " "); got != c.want || errors.Is(err, errLost) != (c.silent == "") {
			t.Errorf("fetch %d asked %s, want %s: %v", i, got, c.want, err)
		}
	}
}
