package cli

import (
	"fmt"
	"time"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/clock"
)

// clockOf returns the machine's clock, or for fault tests one that is off by the duration that
// offset says.
func clockOf(offset string) (now func() time.Time, err error) {
	if offset == "" {
		return time.Now, nil
	}
	by, err := time.ParseDuration(offset)
	if err != nil {
		return nil, fmt.Errorf("environment: %s: %w", config.EnvClockOffset, err)
	}
	return clock.Skewed{By: by}.Now, nil
}
