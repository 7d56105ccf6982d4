// This program reads and writes rows with the generated types.
package main

import (
	"context"
	"encoding/json"
	"os"

	"kalamlog.dev/kalam/link"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func read[T any](client *link.Client, sql string) []T {
	return must(link.Collect(link.Each[T](client.Query(context.Background(), sql))))
}

func main() {
	ctx, client := context.Background(), must(link.New(os.Args[1]))
	every := client.Table("every")
	for _, row := range read[EveryRow](client, "FROM every") {
		must(every.Read(ctx, row.ID, new(EveryRow)))
		row.ID += 100
		must(every.Insert(ctx, EveryInsert(row)))
	}
	must(client.Table("events").Insert(ctx, EventsInsert{Cart: "go"}))
	read[ListsRow](client, "FROM lists")
	read[ComputedRow](client, "FROM computed")
	must(os.Stdout.Write(must(json.Marshal(read[OddNamesRow](client, "FROM odd_names")))))
}
