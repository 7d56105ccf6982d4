// Package nexmark has the events and queries of the Nexmark benchmark, which models an online
// auction. It is an independent implementation of the workload that the Nexmark project
// (https://github.com/nexmark/nexmark) derives from the paper by Tucker, Tufte, Papadimos and Maier.
package nexmark

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"
)

// Tables has the column definitions of each table of events.
var Tables = map[string]string{
	"person":  "id BIGINT, name TEXT, email TEXT, card TEXT, city TEXT, state TEXT, ts TIMESTAMP(3), extra TEXT",
	"auction": "id BIGINT, item TEXT, description TEXT, initial_bid BIGINT, reserve BIGINT, ts TIMESTAMP(3), expires TIMESTAMP(3), seller BIGINT, category BIGINT, extra TEXT",
	"bid":     "auction BIGINT, bidder BIGINT, price BIGINT, channel TEXT, url TEXT, ts TIMESTAMP(3), extra TEXT",
}

// Batch is a sequence of rows of one table, as CSV without a header.
type Batch struct {
	Table string
	Rows  int
	CSV   []byte
}

const (
	firstID       = 1000
	activePersons = 1000
	openAuctions  = 100
	timeLayout    = "2006-01-02 15:04:05.000"
)

var (
	states      = []string{"AZ", "CA", "ID", "OR", "WA", "WY"}
	hotChannels = []string{"Apple", "Google", "Facebook", "Baidu"}
)

// Generate returns n deterministic events. Of every 50, one is a person of about 200 bytes, three
// are auctions of 500 bytes, and 46 are bids of 100 bytes plus a channel and a URL. Every group of
// size events yields one batch for each table. Event times advance by step, which must be at least
// a millisecond, so they are unique.
func Generate(n, size int, step time.Duration) []Batch {
	g := generator{Rand: rand.New(rand.NewPCG(1, 2)), now: time.Date(2026, 1, 1, 23, 59, 0, 0, time.UTC), step: step}
	for i := range g.urls {
		g.urls[i] = fmt.Sprintf("https://auction.example/%s/%s/%s/item.htm?query=1", g.text(3, 4), g.text(3, 4), g.text(3, 4))
		if i >= len(hotChannels) && i%10 != 0 {
			g.urls[i] += fmt.Sprint("&channel_id=", g.Int32())
		}
	}
	var batches []Batch
	for from := 0; from < n; from += size {
		persons, auctions, bids := Batch{Table: "person"}, Batch{Table: "auction"}, Batch{Table: "bid"}
		for i := from; i < min(from+size, n); i++ {
			switch i % 50 {
			case 0:
				g.person(&persons)
			case 1, 2, 3:
				g.auction(&auctions)
			default:
				g.bid(&bids)
			}
			g.now = g.now.Add(step)
		}
		for _, b := range []Batch{persons, auctions, bids} {
			if b.Rows > 0 {
				batches = append(batches, b)
			}
		}
	}
	return batches
}

func (b *Batch) add(values ...any) {
	for _, v := range values {
		b.CSV = append(fmt.Append(b.CSV, v), ',')
	}
	b.CSV[len(b.CSV)-1] = '\n'
	b.Rows++
}

type generator struct {
	*rand.Rand
	now      time.Time
	step     time.Duration
	persons  int
	auctions int
	urls     [10_000]string // by channel
}

func (g *generator) person(b *Batch) {
	b.add(firstID+g.persons, g.text(8, 14), g.text(3, 6)+"@example.com", g.Int64(), g.text(4, 12),
		states[g.IntN(len(states))], g.now.Format(timeLayout), g.text(110, 160))
	g.persons++
}

func (g *generator) auction(b *Batch) {
	price := g.price()
	lifetime := time.Duration(1+g.IntN(2*openAuctions*50/3)) * g.step
	b.add(firstID+g.auctions, g.text(3, 19), g.text(3, 99), price, price+g.price(), g.now.Format(timeLayout),
		g.now.Add(lifetime).Format(timeLayout), g.id(g.persons, activePersons, 0.75), 10+g.IntN(5), g.text(310, 470))
	g.auctions++
}

func (g *generator) bid(b *Batch) {
	i := g.IntN(len(g.urls))
	channel := fmt.Sprint("channel-", i)
	if g.IntN(2) == 0 {
		i %= len(hotChannels)
		channel = hotChannels[i]
	}
	bidder := g.id(g.persons, activePersons, 0.75) + 1 // the hot bidder is not the hot seller
	b.add(g.id(g.auctions, openAuctions, 0.5), bidder, g.price(), channel, g.urls[i], g.now.Format(timeLayout), g.text(54, 82))
}

// id picks one of count IDs. With probability hot, it is the first of the current hundred.
// Otherwise it is one of the most recent, or one of the next ten.
func (g *generator) id(count, recent int, hot float64) int {
	if g.Float64() < hot {
		return firstID + (count-1)/100*100
	}
	recent = min(recent, count)
	return firstID + count - recent + g.IntN(recent+10)
}

func (g *generator) price() int { return int(math.Pow(10, 2+6*g.Float64())) }

func (g *generator) text(shortest, longest int) string {
	letters := make([]byte, shortest+g.IntN(longest-shortest+1))
	for i := range letters {
		letters[i] = byte('a' + g.IntN(26))
	}
	return string(letters)
}
