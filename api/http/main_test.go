package http

import (
	"testing"

	"go.uber.org/goleak"

	"kalamlog.dev/kalam/internal/security/credential"
)

func TestMain(m *testing.M) {
	credential.WeakenForTests()
	goleak.VerifyTestMain(m)
}
