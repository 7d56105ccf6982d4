package system

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/s3test"
)

func TestAnIgnoredPathOfTheEndpointIsReported(t *testing.T) {
	t.Parallel()
	const location, warning = "s3://" + s3test.Bucket, `of the endpoint in AWS_ENDPOINT_URL`
	store := s3test.InMemory(t, clock.System{})
	for path, want := range map[string]int{"/": 0, "/" + s3test.Bucket: 0, "/storage/v1/s3": 1} {
		k := newKillRig(t, "AWS_ENDPOINT_URL="+store.Endpoint+path, "AWS_ENDPOINT_URL_S3=", "AWS_REGION="+s3test.Region,
			"AWS_ACCESS_KEY_ID="+s3test.AccessKey, "AWS_SECRET_ACCESS_KEY="+s3test.SecretKey, "AWS_SESSION_TOKEN=",
			"AWS_EC2_METADATA_DISABLED=true", "KALAM_S3_METADATA_LOOKUP=false", "KALAM_ARCHIVE_URL="+location+"/archive")
		if output, err := k.kalam("backup", "list", location+"/nightly"); err != nil || strings.Count(output, warning) != want {
			t.Errorf("the command with the path %s: %v\n%s", path, err, output)
		}
		k.start()
		k.server.Kill()
		if strings.Count(k.server.Output(), warning) != want {
			t.Errorf("the server with the path %s:\n%s", path, k.server.Output())
		}
	}
}
