package peer

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
)

// Every call and every answer has a feature.Range in versionsHeader. Releases without feature
// versions would ignore the header and execute the call, so its path also gets callPrefix, which
// they do not serve.
const (
	versionsHeader = "Kalam-Feature-Versions"
	callPrefix     = "/versioned"
	targetHeader   = "Kalam-Target" // of the node that answers a Probe
)

// VersionError reports a node with which this one has no feature version in common.
type VersionError struct {
	Target string
	Peer   feature.Range // zero for a release without feature versions
	Own    feature.Range
}

func (e *VersionError) Error() string {
	switch {
	case e.Peer.Max == feature.None:
		return e.Target + " runs a release without feature versions, which cannot work with newer ones: upgrade it"
	case e.Behind():
		return (&feature.TooNewError{What: "the cluster of " + e.Target, Has: e.Peer.Min, Supported: e.Own.Max}).Error()
	}
	return fmt.Sprintf("%s supports only feature version %d, but the cluster has version %d: "+
		"upgrade it, or raise its cluster.max_feature_version", e.Target, e.Peer.Max, e.Own.Min)
}

// Behind reports whether this node is the one that supports too little.
func (e *VersionError) Behind() bool { return e.Own.Max < e.Peer.Min }

// compare returns a *VersionError unless this node can work with target, which has announced a
// range. It logs the refusal of a known node once.
func (n *Net) compare(target, announced string) (feature.Range, error) {
	own := n.o.Features.Range()
	theirs, _ := feature.ParseRange(announced) // zero without a range
	if own.Overlaps(theirs) {
		n.refused.Delete(target)
		return theirs, nil
	}
	refusal := &VersionError{Target: target, Peer: theirs, Own: own}
	if _, err := n.o.Book.Address(target); err == nil {
		if before, _ := n.refused.Swap(target, *refusal); before != *refusal {
			n.o.Logger.Warn("a node is refused because of its version", "reason", refusal.Error())
		}
	}
	return theirs, refusal
}

// admitVersions compares the versions of a node that is about to send Raft messages. It stores the
// cluster's version first, because a node that joins has not done so yet.
func (n *Net) admitVersions(h handshake) error {
	theirs, err := n.compare(h.from, h.versions)
	if err != nil {
		n.refusedCaller.Store(true)
		return err
	}
	return n.o.Features.Prepare(theirs.Min)
}

// RefusedCaller reports whether a node has called this one and was refused because of its version.
func (n *Net) RefusedCaller() bool { return n.refusedCaller.Load() }

// versioned lets the calls of compatible nodes through, without callPrefix.
func (n *Net) versioned(next http.Handler) http.Handler {
	next = http.StripPrefix(callPrefix, next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(versionsHeader, n.o.Features.Range().String())
		if _, err := n.compare("the caller", r.Header.Get(versionsHeader)); err != nil {
			if strings.Contains(r.URL.Path, "/peer/") { // not a load balancer's check
				n.refusedCaller.Store(true)
			}
			w.Header().Set("Connection", "close") // it would take the room of a node
			http.Error(w, err.Error(), http.StatusUpgradeRequired)
			return
		}
		if r.URL.Path == callPrefix+"/" { // a Probe
			w.Header().Set(targetHeader, n.o.Self)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// versionedTransport is the client's side of versioned.
type versionedTransport struct {
	*http.Transport
	net *Net
}

// RoundTrip implements http.RoundTripper.
func (t versionedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Path, r.URL.RawPath = callPrefix+r.URL.Path, callPrefix+r.URL.EscapedPath()
	r.Header.Set(versionsHeader, t.net.o.Features.Range().String())
	reply, err := t.Transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if _, err := t.net.compare(r.URL.Hostname(), reply.Header.Get(versionsHeader)); err != nil {
		_ = reply.Body.Close() // the refusal is the result
		return nil, err
	}
	return reply, nil
}

// Probe returns nil if target is another node that has a feature version in common with this one,
// even if it is still starting. If it has none, the error wraps a *VersionError.
func (n *Net) Probe(ctx context.Context, target string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodHead, "http://"+target+"/", http.NoBody)
	if err != nil {
		return err
	}
	r.Close = true
	reply, err := n.Client().Do(r)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	if reply.Header.Get(targetHeader) == n.o.Self {
		return fmt.Errorf("peer: %s is this node", target)
	}
	return nil
}
