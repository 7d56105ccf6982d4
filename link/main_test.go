//go:build !js

package link

import (
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"

	"kalamlog.dev/kalam/test/linktest"
)

// TestMain gives the tests servers. In Node and in a browser whoever runs them has done so.
func TestMain(m *testing.M) {
	code, err := run(m)
	if err == nil && code == 0 {
		err = goleak.Find()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (code int, err error) {
	rig, err := linktest.New()
	if err != nil {
		return 1, err
	}
	defer func() { err = rig.Close() }()
	shared, err := rig.Server("shared")
	if err != nil {
		return 1, err
	}
	os.Setenv("LINKTEST_RIG", rig.URL)
	os.Setenv("KALAM_URL", shared.URL)
	return m.Run(), nil
}
