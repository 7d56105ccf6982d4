package calendar

import (
	"archive/zip"
	"cmp"
	_ "embed" // for zoneinfo.zip
	"io/fs"
	"strings"
	"sync"
	"time"
)

// zoneArchive has release 2026f of the tz database, which is in the public domain: the output of
// zic -b slim, with file names in lower case. Like zoneTable, it must not change.
//
//go:embed zoneinfo.zip
var zoneArchive string

var zoneHistories = sync.OnceValue(func() map[string]func() *time.Location {
	archive := embedded(zip.NewReader(strings.NewReader(zoneArchive), int64(len(zoneArchive))))
	all := map[string]func() *time.Location{}
	for _, f := range archive.File {
		all[f.Name] = sync.OnceValue(func() *time.Location {
			return embedded(time.LoadLocationFromTZData("", embedded(fs.ReadFile(archive, f.Name))))
		})
	}
	return all
})

// embedded returns the result of decoding a part of the binary, which cannot fail.
func embedded[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

// ZoneHistory returns a zone of the tz database with all its past rules, or nil. The result is the same
// on all nodes.
func ZoneHistory(name string) *time.Location {
	if load := zoneHistories()[strings.ToLower(name)]; load != nil {
		return load()
	}
	return nil
}

// ZoneNames returns the names for which ZoneHistory has a zone, in their usual letter case.
func ZoneNames() (all []string) {
	for line := range strings.Lines(zoneTable) {
		for _, name := range strings.Fields(line)[2:] {
			if zoneHistories()[strings.ToLower(name)] != nil {
				all = append(all, name)
			}
		}
	}
	return all
}

// zoneAliases has names that DuckDB knows and the tz database lacks.
var zoneAliases = map[string]string{
	"act": "Australia/Darwin", "aet": "Australia/Sydney", "agt": "America/Buenos_Aires", "art": "Africa/Cairo",
	"ast": "America/Anchorage", "bet": "America/Sao_Paulo", "bst": "Asia/Dhaka", "cat": "Africa/Maputo",
	"cnt": "America/St_Johns", "cst": "America/Chicago", "ctt": "Asia/Shanghai", "eat": "Africa/Nairobi",
	"ect": "Europe/Paris", "iet": "America/Indianapolis", "ist": "Asia/Kolkata", "jst": "Asia/Tokyo",
	"mit": "Pacific/Apia", "net": "Asia/Yerevan", "nst": "Pacific/Auckland", "plt": "Asia/Karachi",
	"pnt": "America/Phoenix", "prt": "America/Puerto_Rico", "pst": "America/Los_Angeles", "sst": "Pacific/Guadalcanal",
	"vst": "Asia/Ho_Chi_Minh", "us/pacific-new": "America/Los_Angeles", "canada/east-saskatchewan": "America/Regina",
}

// CompleteZoneNamed is like ZoneNamed, but returns a zone that is valid for all years, or nil.
func CompleteZoneNamed(name string) *time.Location {
	if rule, ok := ZoneNamed(name); ok && rule.Since <= 1 {
		return rule.Zone
	}
	return ZoneHistory(cmp.Or(zoneAliases[strings.ToLower(name)], name))
}
