package backup

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/s3test"
)

const markedPrefix = "s3://" + s3test.Bucket + "/p/"

// startStore returns a store whose clock is far from the machine's.
func startStore(t *testing.T) (*s3test.Server, *clock.Manual) {
	now := clock.NewManual(time.Date(2001, 1, 1, 0, 0, 0, 0, time.UTC))
	store := s3test.InMemory(t, now)
	s3test.SetEnv(t, store.Endpoint)
	return store, now
}

func TestMarkersExpire(t *testing.T) {
	store, now := startStore(t)
	for content, expiry := range map[string]time.Duration{markerContent: markerExpiry, "\n": unrenewedExpiry} {
		blocks := func(folder string, command func() error) {
			if err := store.Put(t.Context(), "p/"+folder+"/mon", content); err != nil {
				t.Fatal(err)
			}
			now.Move(expiry - time.Second)
			if err := command(); err == nil || !strings.Contains(err.Error(), "wait 1s") {
				t.Errorf("%s, before the expiry: %v", folder, err)
			}
			now.Move(time.Second)
			if err := command(); err != nil {
				t.Errorf("%s, after the expiry: %v", folder, err)
			}
		}
		blocks(removingFolder, func() error { return errorOf(newFake().run(t, markedPrefix+"tue")) })
		blocks(writingFolder, func() error { return errorOf(Remove(t.Context(), markedPrefix+"tue", nil)) })
		if left := store.Keys(t, "p"); len(left) > 0 {
			t.Errorf("%v remain", left)
		}
	}
}

func TestRunningCommandRenewsItsMarker(t *testing.T) {
	_, now := startStore(t)
	r, err := openRepository(markedPrefix+"mon", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	r.renewal = time.Millisecond
	err = r.exclusively(t.Context(), writingFolder, removingFolder, func(ctx context.Context) error {
		now.Move(time.Hour)
		for renewed := false; !renewed; {
			info, err := r.marker(ctx, writingFolder)
			if err != nil {
				return errors.New("the marker was lost")
			}
			renewed = info.Modified.Equal(now.Now())
		}
		for {
			if err := r.remove(ctx, writingFolder); err != nil {
				return err
			}
		}
	})
	if err == nil || !strings.Contains(err.Error(), "another command has removed") {
		t.Errorf("a command without its marker ends with %v", err)
	}
}
