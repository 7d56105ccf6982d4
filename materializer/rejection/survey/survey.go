// Package survey lets a writer that diverts invalid rows learn of many at once, instead of repeating its
// batch for each of them.
package survey

import (
	"context"
	"errors"
)

// Offer wraps the rejection.Refusal of a batch that can be searched for further invalid rows.
type Offer struct {
	Refusal error
	// Run returns the errors of that row and of later ones in their order, or none. It writes nothing.
	Run func(context.Context) []error
}

func (o *Offer) Error() string { return o.Refusal.Error() }

// Unwrap returns the refusal.
func (o *Offer) Unwrap() error { return o.Refusal }

// Faults returns the result of the Offer in err, or else only err. The batch must be unchanged.
func Faults(ctx context.Context, err error) []error {
	if o, ok := errors.AsType[*Offer](err); ok {
		if all := o.Run(ctx); len(all) > 0 {
			return all
		}
	}
	return []error{err}
}
