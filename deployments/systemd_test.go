package deployments

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/manual/page"
	"kalamlog.dev/kalam/test/process"
)

// TestSystemdUnit has systemd read the unit, and judge what it may do.
func TestSystemdUnit(t *testing.T) {
	t.Parallel()
	analyze := tool(t, "systemd-analyze")
	unit := filepath.Join(t.TempDir(), "kalam.service")
	text := read(t, "systemd/kalam.service")
	here := strings.Replace(text, "/usr/local/bin/kalam", fixture.Binary(t), 1)
	if here == text {
		t.Fatal("the unit runs another program")
	}
	if err := os.WriteFile(unit, []byte(here), 0o600); err != nil {
		t.Fatal(err)
	}
	run(t, nil, analyze, "verify", unit)
	run(t, nil, analyze, "security", "--offline=true", "--threshold=15", unit) // tenths, of 100
}

// machine runs the script $2 in a copy of this machine's files, which is gone afterwards, and then the
// program of the unit as systemd would start it. $1 is the folder to begin in, $3 an empty one.
const machine = `set -euo pipefail
copy=$3
mount -t tmpfs tmpfs "$copy"
mkdir "$copy"/{changes,work,root}
mount -t overlay overlay -o "lowerdir=/,upperdir=$copy/changes,workdir=$copy/work" "$copy/root"
mount --rbind /dev "$copy/root/dev"
mount -t proc proc "$copy/root/proc"
exec chroot "$copy/root" bash -c 'cd "$0"; '"$2"'
[ -L /etc/systemd/system/multi-user.target.wants/kalam.service ]
install -d -m 700 -o kalam -g kalam /var/lib/kalam # StateDirectory
export KALAM_SERVER_HTTP=127.0.0.1:0 KALAM_SERVER_KAFKA=127.0.0.1:0 KALAM_SERVER_POSTGRES=127.0.0.1:0
exec setpriv --reuid kalam --regid kalam --init-groups --no-new-privs $(sed -n "s/^ExecStart=//p" /etc/systemd/system/kalam.service)' "$1"`

// offline has sudo for root, and systemctl where no systemd runs: the test starts the server itself.
const offline = `
sudo() { "$@"; }
systemctl() {
	[ "$1 $2" = "enable --now" ]
	command systemctl enable "$3"
}
`

// TestSystemdInstallation installs the server as docs/operate/deploy.md says.
func TestSystemdInstallation(t *testing.T) {
	t.Parallel()
	if err := exec.CommandContext(t.Context(), tool(t, "unshare"), "--mount", "true").Run(); err != nil {
		t.Skipf("only root can have a copy of the machine's files: %v", err)
	}
	here, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range page.RunBy(t, "..", "docs/operate/deploy.md") {
		script := "set -euo pipefail\nmake() { [ " + fixture.Binary(t) + " -ef bin/kalam ] || install -D " + fixture.Binary(t) + " bin/kalam; }\n" + offline + b.Text // another test runs make build
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		s, err := process.Start(ctx, process.Options{Binary: tool(t, "unshare"), Start: func(cmd *exec.Cmd) error {
			cmd.Args = []string{"unshare", "--mount", "bash", "-c", machine, "bash", here, script, t.TempDir()}
			return cmd.Start()
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Kill()
		if _, err := s.SQL(t.Context(), "CREATE TABLE t (id BIGINT PRIMARY KEY)"); err != nil {
			t.Error(err)
		}
	}
}
