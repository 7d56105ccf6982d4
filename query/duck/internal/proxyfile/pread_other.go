//go:build !linux

package proxyfile

import "errors"

func intercept(bool) {}

func identify(string) (identity, error) { return identity{}, errors.ErrUnsupported }
