package materializer

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/premise"
)

// onPremises is premise.Set.Write for the premises of b. A false one makes the caller plan b again.
func onPremises(ctx context.Context, group log.GroupID, b *mutation.Batch, write func(*mutation.Batch) error) error {
	return replanIfRefuted(premise.Of(ctx, b).Write(ctx, b, group, write))
}

// confirmPremises precedes a write of b that cannot check them.
func confirmPremises(ctx context.Context, b *mutation.Batch) error {
	return replanIfRefuted(premise.Of(ctx, b).Confirm(ctx))
}

func replanIfRefuted(err error) error {
	if errors.Is(err, premise.ErrRefuted) {
		return ErrAssumption
	}
	return err
}
