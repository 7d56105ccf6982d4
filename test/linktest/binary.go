package linktest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// binary returns the path of the server under test: KALAM_BINARY, or one built into dir.
func binary(ctx context.Context, dir string) (string, error) {
	if path := os.Getenv("KALAM_BINARY"); path != "" {
		return path, nil
	}
	path := filepath.Join(dir, "kalam")
	out, err := exec.CommandContext(ctx, "go", "build", "-o", path, "kalamlog.dev/kalam/cmd/kalam").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("build the server: %w\n%s", err, out)
	}
	return path, nil
}
