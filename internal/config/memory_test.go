package config

import (
	"testing"

	"kalamlog.dev/kalam/internal/format/size"
)

func TestBudgetsFollowTheAvailableMemory(t *testing.T) {
	for _, c := range []struct {
		available size.Bytes
		env       string
		want      [5]size.Bytes // MiB: queries, live queries, cache, undo, Go
	}{
		{0, "", [5]size.Bytes{1024, 256, 64, 128, 0}},
		{512 << 20, "", [5]size.Bytes{128, 32, 16, 32, 272}},
		{8 << 30, "", [5]size.Bytes{1024, 256, 896, 128, 5216}},
		{1 << 30, "", [5]size.Bytes{256, 64, 32, 64, 576}},
		{2 << 30, "", [5]size.Bytes{512, 128, 128, 128, 1120}},
		{8 << 30, "KALAM_STORAGE_CACHE=64MiB", [5]size.Bytes{1024, 256, 64, 128, 6048}},
		{8 << 30, "KALAM_LIMITS_QUERY_MEMORY=6GiB", [5]size.Bytes{6144, 256, 256, 128, 2048}},
		{8 << 30, "KALAM_LIMITS_MEMORY=512MiB", [5]size.Bytes{128, 32, 16, 32, 272}},
		{512 << 20, "KALAM_LIMITS_QUERY_MEMORY=1GiB", [5]size.Bytes{1024, 32, 16, 32, 128}},
		{512 << 20, "KALAM_LIMITS_MEMORY_PER_QUERY=200MiB", [5]size.Bytes{200, 32, 16, 32, 200}},
	} {
		got, err := Load(Sources{Memory: c.available, Env: []string{c.env}})
		if err != nil {
			t.Fatal(err)
		}
		budgets := [5]size.Bytes{
			got.Limits.QueryMemory >> 20, got.Limits.Subscribers >> 20, got.Storage.Cache >> 20,
			got.Storage.UndoBytes >> 20, got.GoMemory() >> 20,
		}
		if budgets != c.want {
			t.Errorf("%v, %s: got %d, want %d", c.available, c.env, budgets, c.want)
		}
	}
}
