package backup

import (
	"cmp"
	"fmt"
	"net/url"
	"os"
	"strings"
)

// endpoint returns the URL of the object store, or "" for Amazon S3.
func endpoint() string {
	return cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"))
}

// EndpointWarning returns a warning if the requests for a location omit the path of the endpoint, and
// otherwise "". Release 0.4 ignores the path, so a refusal would break settings that work, and using
// the path would hide their backups.
func EndpointWarning(location string) string {
	u, err := url.Parse(endpoint())
	if err != nil || u.Host == "" || !InBucket(location) {
		return ""
	}
	bucket, _, _ := strings.Cut(strings.TrimPrefix(location, "s3://"), "/")
	if path := strings.Trim(u.Path, "/"); path == "" || path == bucket {
		return ""
	}
	return fmt.Sprintf("the path %q of the endpoint in AWS_ENDPOINT_URL or AWS_ENDPOINT_URL_S3 is ignored: requests go to %s://%s", u.Path, u.Scheme, u.Host)
}
