package server

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/config"
)

// TestStorageInRedis checks that the Redis address is shown without its password, and that data in
// Redis is not measured.
func TestStorageInRedis(t *testing.T) {
	t.Parallel()
	c := config.Default()
	c.Storage.Backend, c.Storage.Redis = config.BackendRedis, "redis://kalam:secret@127.0.0.1:6379/0"
	state := storagesOf(c, 1)[0]
	if state.Place != "redis://kalam:xxxxx@127.0.0.1:6379/0" || state.Bytes >= 0 || state.Free >= 0 {
		t.Errorf("state: %+v", state)
	}
	for _, setting := range settingsOf(c) {
		if strings.Contains(setting.Value, "secret") {
			t.Errorf("%s shows the password: %s", setting.Name, setting.Value)
		}
	}
}
