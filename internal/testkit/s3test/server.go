// Package s3test runs SeaweedFS as an S3 server for tests, and a proxy that injects faults.
// `make s3` installs the server.
package s3test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/port"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// Every server has this bucket, and accepts only these keys.
const (
	Bucket    = "kalam-test"
	Region    = "us-east-1"
	AccessKey = "test-access-key"
	SecretKey = "test-secret-key"
)

// Server is a running S3 server on the loopback interface.
type Server struct {
	Endpoint string // URL
	Client   *minio.Client

	process *exec.Cmd
	ports   []func()
}

// Start starts a server that stops at the end of the test.
func Start(t testing.TB) *Server {
	t.Helper()
	suite.Needs(t, "SeaweedFS")
	s, err := Launch(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// Launch starts a server with its data in dir. The caller must close it.
func Launch(ctx context.Context, dir string) (*Server, error) {
	s := &Server{}
	err := s.start(ctx, dir)
	if err == nil {
		err = s.await(ctx)
	}
	if err != nil {
		s.Close()
		output, _ := os.ReadFile(filepath.Join(dir, "output"))
		return nil, fmt.Errorf("start S3 server: %w\n%s", err, output[max(0, len(output)-2000):])
	}
	return s, nil
}

// program finds SeaweedFS in the repository's tools or in PATH.
func program() (string, error) {
	for dir, _ := os.Getwd(); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if path, err := exec.LookPath(filepath.Join(dir, ".tools", "s3", "bin", "weed")); err == nil {
			return path, nil
		}
	}
	path, err := exec.LookPath("weed")
	if err != nil {
		return "", errors.New("SeaweedFS is missing: run make s3")
	}
	return path, nil
}

func (s *Server) start(ctx context.Context, dir string) error {
	weed, err := program()
	if err != nil {
		return err
	}
	args := strings.Fields(`-logtostderr server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false
		-master.peers=none -master.volumeSizeLimitMB=1024 -volume.max=32 -volume.minFreeSpace=0
		-filer.localSocket=filer.sock -s3 -s3.localSocket=s3.sock -s3.port.iceberg=0`)
	for _, service := range []string{"master", "volume", "filer", "s3"} {
		for _, flag := range []string{".port.grpc=", ".port="} {
			address, release, err := port.Reserve()
			if err != nil {
				return err
			}
			_, number, _ := net.SplitHostPort(address)
			args, s.ports = append(args, "-"+service+flag+number), append(s.ports, release)
			s.Endpoint = "http://" + address // the last one is that of S3
		}
	}
	output, err := os.Create(filepath.Join(dir, "output"))
	if err != nil {
		return err
	}
	defer output.Close()
	s.process = exec.CommandContext(context.WithoutCancel(ctx), weed, args...)
	s.process.Dir, s.process.Stdout, s.process.Stderr = dir, output, output
	s.process.Env = []string{"HOME=" + dir, "TMPDIR=" + dir, "AWS_ACCESS_KEY_ID=" + AccessKey, "AWS_SECRET_ACCESS_KEY=" + SecretKey}
	s.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	// One volume is enough. A new server can still block writes for its first 15 s.
	s.process.Env = append(s.process.Env, "WEED_MASTER_VOLUME_GROWTH_COPY_1=1")
	return s.process.Start()
}

// await creates the bucket, and waits until it accepts objects.
func (s *Server) await(ctx context.Context) (err error) {
	s.Client, err = minio.New(strings.TrimPrefix(s.Endpoint, "http://"), &minio.Options{
		Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: Region, MaxRetries: 1,
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for clock.Sleep(ctx, 100*time.Millisecond) {
		_ = s.Client.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{}) // it may exist
		if err = s.Put(ctx, "ready", "ready"); err == nil {
			return nil
		}
	}
	return errors.Join(err, ctx.Err())
}

// Close stops the server.
func (s *Server) Close() {
	if s.process != nil && s.process.Process != nil {
		_ = s.process.Process.Kill()
		_ = s.process.Wait()
	}
	for _, release := range s.ports {
		release()
	}
}

// Put stores an object.
func (s *Server) Put(ctx context.Context, key, content string) error {
	_, err := s.Client.PutObject(ctx, Bucket, key, strings.NewReader(content), int64(len(content)), minio.PutObjectOptions{DisableContentSha256: true})
	return err
}

// Keys returns the keys of the objects under a folder.
func (s *Server) Keys(t testing.TB, folder string) (keys []string) {
	t.Helper()
	for o := range s.Client.ListObjectsIter(t.Context(), Bucket, minio.ListObjectsOptions{Prefix: folder + "/", Recursive: true}) {
		if o.Err != nil {
			t.Fatal(o.Err)
		}
		keys = append(keys, o.Key)
	}
	return keys
}

// CreateStorage returns the statement that creates a storage in a folder of the bucket.
func CreateStorage(name, endpoint, folder string) string {
	return fmt.Sprintf("CREATE STORAGE %s WITH (url = 's3://%s/%s', endpoint = '%s', region = '%s', access_key_id = '%s', secret_access_key = '%s')",
		name, Bucket, folder, endpoint, Region, AccessKey, SecretKey)
}
