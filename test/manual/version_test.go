package manual

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// TestVersion checks that the binary and the image have the number of the changelog's newest release.
func TestVersion(t *testing.T) {
	t.Parallel()
	newest := regexp.MustCompile(`(?m)^## (\d+\.\d+)`).FindStringSubmatch(read(t, "CHANGELOG.md"))
	if newest == nil {
		t.Fatal("the changelog has no numbered release")
	}
	number := "v" + newest[1] + "."
	out, err := exec.CommandContext(t.Context(), binary(t), "version").Output()
	if err != nil || !strings.HasPrefix(string(out), "kalam "+number) {
		t.Errorf("kalam version prints %q, %v; want %s", out, err, number)
	}
	image := read(t, "deployments/Dockerfile")
	if strings.Count(image, "ARG VERSION="+number) != strings.Count(image, "ARG VERSION") {
		t.Errorf("the default version of the image is not %s", number)
	}
}
