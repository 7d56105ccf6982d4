package lock

import "context"

// PartnerOf returns the argument of WithPartner, or 0.
func PartnerOf(ctx context.Context) int64 {
	id, _ := ctx.Value(partnerKey{}).(int64)
	return id
}
