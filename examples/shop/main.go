// Command shop runs the two services of the example: a worker that ships orders, and a simulated
// cash register that reports its sales through an ordinary Kafka client.
package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/link"
)

func main() {
	services, ctx := errgroup.WithContext(context.Background())
	services.Go(func() error { return ship(ctx, os.Getenv("KALAM_URL")) })
	services.Go(func() error { return sell(ctx, os.Getenv("KALAM_BROKER")) })
	fmt.Fprintln(os.Stderr, services.Wait())
	os.Exit(1)
}

type shipment struct{ Cart string }

// ship appends a Shipped event for each order. The event commits together with the acknowledgment
// of the job, so it is stored once even if the worker crashes.
func ship(ctx context.Context, url string) error {
	client, err := link.New(url)
	if err != nil {
		return err
	}
	worker := link.Worker[shipment]{Queue: "shipments"}
	worker.Handle = func(_ context.Context, job shipment) (link.Effect, error) {
		<-time.After(time.Second) // packing
		return link.Effect{SQL: "INSERT INTO events (stream, type) VALUES ($1, 'Shipped')", Params: []any{job.Cart}}, nil
	}
	return worker.Run(ctx, client)
}

// sell produces one receipt every second.
func sell(ctx context.Context, broker string) error {
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic("receipts"))
	if err != nil {
		return err
	}
	defer producer.Close()
	receipts := []string{`{"product": "Coffee", "price": 12.50}`, `{"product": "Tea", "price": 6.00}`}
	for second := time.Tick(time.Second); ; <-second {
		if err := producer.ProduceSync(ctx, kgo.StringRecord(receipts[rand.IntN(len(receipts))])).FirstErr(); err != nil {
			return err
		}
	}
}
