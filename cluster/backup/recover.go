package backup

import (
	"context"
	"fmt"

	"github.com/google/uuid"

	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// Recover makes the node with the identity id and the data directory dir the only member of a new
// cluster. It is a restore of the node's own data in place: the cluster gets another id, which
// shuts out the former members, and positions that only they had are refused. state is the Fold of
// l. Restored.Backup has the last position and the id of the former cluster.
func Recover(ctx context.Context, dir string, id log.Identity, l log.Replayed, state *materializer.Materializer) (done Restored, err error) {
	ends := make([]log.Part, len(l.Gaps))
	for i, gap := range l.Gaps {
		ends[i] = log.Part{Group: log.GroupID(i + 1), Index: gap.After}
	}
	r := &restore{from: dir, inPlace: true, state: state, identity: id.Recovered(uuid.NewString())}
	r.backup = wire.Backup{ID: fmt.Sprintf("the data of node %d", id.Node), Cluster: id.Cluster, Position: log.PositionOf(ends...).String()}
	at, err := r.beginCluster(ctx, l.Restoring, l.Gaps)
	if err != nil {
		return done, err
	}
	done = Restored{Backup: r.backup, Cluster: r.identity.Cluster, At: at}
	if err := l.Finish(node.TermAfterRestore(l.Term)); err != nil {
		return done, err
	}
	return done, log.WriteIdentity(dir, r.identity)
}
