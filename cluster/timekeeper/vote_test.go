package timekeeper

import "testing"

func TestVote(t *testing.T) {
	const now, year = int64(1_800_000_000e6), int64(365 * 86400e6)
	fresh := func(system int64) reading { return reading{System: system, Used: system} }
	running := func(system int64) reading { return reading{System: system, Used: now, Settled: true} }
	confirmed := reading{System: now, Used: now, Confirmed: true}
	for name, c := range map[string]struct {
		voters   int
		readings []reading // the first is the node's own
		want     int64     // 0: no result
	}{
		"ahead of two":                       {3, []reading{fresh(now + year), fresh(now), fresh(now)}, now},
		"behind two":                         {3, []reading{fresh(now - year), fresh(now), fresh(now)}, now},
		"all were off for a year":            {3, []reading{fresh(now + year), fresh(now + year)}, now + year},
		"all were suspended":                 {3, []reading{running(now + year), running(now + year)}, now + year},
		"jumps, one node down":               {3, []reading{running(now + year), running(now)}, now},
		"jumps, cut off":                     {3, []reading{running(now + year)}, now},
		"starts, one node down":              {3, []reading{fresh(now + year), running(now)}, now},
		"two start, one ahead":               {2, []reading{fresh(now + year), fresh(now)}, 0},
		"two start, one behind":              {2, []reading{fresh(now - year), fresh(now)}, 0},
		"two start, one a little ahead":      {3, []reading{fresh(now + 600e6), fresh(now)}, now},
		"two start, one a little behind":     {3, []reading{fresh(now - 600e6), fresh(now)}, now},
		"one far ahead, one a little behind": {3, []reading{fresh(now + year), fresh(now - 120e6)}, 0},
		"the third one joins them":           {3, []reading{fresh(now + year), fresh(now - 120e6), fresh(now)}, now},
		"another one is confirmed":           {3, []reading{fresh(now + year), confirmed}, now},
		"confirmed, two roughly agree":       {3, []reading{fresh(now + year), fresh(now + year + 600e6), confirmed}, now},
		"confirmed against a majority":       {3, []reading{confirmed, fresh(now + year), fresh(now + year)}, now + year},
		"starts without a majority":          {3, []reading{fresh(now + year)}, 0},
		"two of five are wrong":              {5, []reading{fresh(now + year), fresh(now + year), fresh(now)}, 0},
		"the members are not known":          {0, []reading{fresh(now + year)}, 0},
		"the sole voter has jumped":          {1, []reading{running(now + year)}, now},
		"the sole voter is starting":         {1, []reading{fresh(now + year)}, 0},
	} {
		v := vote{own: c.readings[0], voters: c.voters, readings: c.readings, logTime: now - 60e6}
		if c.voters == 0 {
			v.readings = nil
		}
		if got, ok := v.result(); got != c.want || ok != (c.want != 0) {
			t.Errorf("%s: got %d, %t, want %d", name, got, ok, c.want)
		}
	}
}

func TestDisputed(t *testing.T) {
	const minute = int64(60e6)
	for name, c := range map[string]struct {
		readings []reading
		want     bool
	}{
		"two disagree": {[]reading{{System: 0}, {System: minute}}, true},
		"two agree":    {[]reading{{System: 0}, {System: minute}, {System: 1}}, false},
		"one answers":  {[]reading{{System: 0}}, false},
	} {
		if got := (vote{voters: 3, readings: c.readings}).disputed(); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
