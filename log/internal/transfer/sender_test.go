package transfer

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/datadir"
)

func TestJoinedLeaderIsTrustedOnceItIsCompared(t *testing.T) {
	t.Parallel()
	id := datadir.JoiningIdentity(2, "cluster")
	leader := outgoing{Options: &Options{FS: vfs.Default, Dir: t.TempDir(), Identity: id}}
	for _, compared := range []bool{false, true} {
		id.Compared = compared
		if err := datadir.WriteIdentity(leader.FS, leader.Dir, id); err != nil {
			t.Fatal(err)
		}
		if leader.mayHaveDiverged() == compared {
			t.Errorf("compared is %v, and so is mayHaveDiverged", compared)
		}
	}
}
