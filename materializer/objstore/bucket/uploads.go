package bucket

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"
)

// listUploads returns the incomplete uploads whose keys have a prefix. MinIO treats a prefix as an exact
// key, so an empty result is checked against the uploads of the whole bucket, if the caller may list them.
func (b *Bucket) listUploads(ctx context.Context, prefix string) (entries []Entry, err error) {
	for _, requested := range []string{prefix, ""} {
		for u := range b.client.ListIncompleteUploads(ctx, b.o.Name, requested, true) {
			switch {
			case requested == "" && minio.ToErrorResponse(u.Err).StatusCode == http.StatusForbidden:
			case u.Err != nil:
				err = fmt.Errorf("incomplete uploads: %w", u.Err)
			case strings.HasPrefix(u.Key, prefix):
				entries = append(entries, Entry{Key: strings.TrimPrefix(u.Key, b.o.Prefix), Upload: u.UploadID})
			}
		}
		if err != nil || len(entries) > 0 {
			break
		}
	}
	return entries, err
}
