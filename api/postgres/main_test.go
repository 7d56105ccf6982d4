package postgres_test

import (
	"testing"

	"kalamlog.dev/kalam/internal/security/credential"
)

func TestMain(m *testing.M) {
	credential.WeakenForTests()
	m.Run()
}
