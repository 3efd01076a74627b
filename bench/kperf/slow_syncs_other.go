//go:build !linux

package main

import "errors"

func slowSyncs([]string) (any, error) { return nil, errors.New("slow syncs need Linux") }
