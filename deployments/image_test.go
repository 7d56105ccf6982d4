package deployments

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/test/process"
)

// container is what the script starts in: a root that nobody can write to, with the files of the
// runtime and of the image, a volume, and the devices and processes that an engine shows.
const container = `
set -e
mount -t overlay overlay -o ro,lowerdir=$1:$2 "$3"
mount --bind "$4" "$3/var/lib/kalam"
mount --rbind /dev "$3/dev"
mount -t proc proc "$3/proc"
root=$3
shift 4
exec setpriv --no-new-privs --bounding-set=-all,+setuid,+setgid,+sys_chroot chroot --userspec=65532:65532 --groups= "$root" "$@"`

// TestImage runs the image that "make deployments" has built by the steps of the Dockerfile, as an
// engine would: as its user, with no file system to write to but its volume.
func TestImage(t *testing.T) {
	image, runtime := os.Getenv("DEPLOYMENT_IMAGE"), os.Getenv("DEPLOYMENT_RUNTIME")
	if image == "" {
		t.Skip(`"make deployments" builds the image`)
	}
	var config struct {
		User                 string
		Env, Entrypoint, Cmd []string
		Labels               map[string]string
		Healthcheck          struct{ Test []string }
	}
	if err := json.Unmarshal([]byte(read(t, filepath.Join(image, "image.json"))), &config); err != nil {
		t.Fatal(err)
	}
	if config.User != "65532:65532" || !slices.Equal(config.Cmd, []string{"serve"}) || len(config.Entrypoint) != 1 || config.Healthcheck.Test[0] != "CMD" {
		t.Errorf("it is run as %+v", config)
	}
	for _, name := range []string{"version", "revision"} {
		if value := config.Labels["org.opencontainers.image."+name]; value == "" || strings.HasSuffix(value, "dev") || value == "unknown" {
			t.Errorf("its %s is %q", name, value)
		}
	}
	for _, shell := range []string{"bin/sh", "bin/bash", "usr/bin/sh", "usr/bin/bash", "busybox"} {
		for _, dir := range []string{image, runtime} {
			if _, err := os.Lstat(filepath.Join(dir, shell)); err == nil {
				t.Errorf("it has a shell: %s", shell)
			}
		}
	}
	volume := t.TempDir()
	if err := os.Chown(volume, 65532, 65532); err != nil {
		t.Fatal(err)
	}
	command := func(cmd *exec.Cmd, args []string) {
		cmd.Path = tool(t, "unshare")
		cmd.Args = slices.Concat([]string{"unshare", "-m", "sh", "-c", container, "sh", image, runtime, t.TempDir(), volume}, args)
		cmd.Env = config.Env
	}
	s, err := process.Start(t.Context(), process.Options{Binary: config.Entrypoint[0], Data: "/var/lib/kalam", Start: func(cmd *exec.Cmd) error {
		cmd.Err = nil
		command(cmd, slices.Concat(config.Entrypoint, cmd.Args[1:]))
		return cmd.Start()
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Kill()
	if _, err := s.SQL(t.Context(), "CREATE TABLE t (id BIGINT PRIMARY KEY, v TEXT); INSERT INTO t SELECT range, 'x' FROM range(50000); FLUSH TABLE t"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the table is in Parquet", func() bool {
		results, err := s.SQL(t.Context(), "SELECT count(*) FROM system.jobs WHERE state = 'completed'")
		return err == nil && string(results[0].Rows[0][0]) == "1"
	})
	health := exec.CommandContext(t.Context(), "unshare")
	command(health, append(slices.Clone(config.Healthcheck.Test[1:]), "--url", s.URL))
	if out, err := health.CombinedOutput(); err != nil {
		t.Errorf("the health check says %v\n%s", err, out)
	}
	if err := s.Stop(t.Context()); err != nil {
		t.Error(err)
	}
}
