package main

import (
	"context"
	"errors"
	"strings"

	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/offline/inspect"
	"github.com/kbroker/kbroker/storage/vfs"
)

// maxDumpedObjectBytes limits the size of an object that log dump downloads. Objects normally have at most 48 MiB.
const maxDumpedObjectBytes = 1 << 30

// dumpSource returns the file system and the path for an argument of log dump. It downloads an object in S3.
func dumpSource(ctx context.Context, argument string) (vfs.FS, string, error) {
	if !objectstore.IsS3URL(argument) {
		return vfs.OS(), argument, nil
	}
	if !strings.HasSuffix(argument, inspect.ObjectSuffix) {
		return nil, "", usageError{errors.New("an S3 URL must name one object of tiered storage, ending in " +
			inspect.ObjectSuffix)}
	}
	slash := strings.LastIndexByte(argument, '/')
	store, err := openStore(ctx, argument[:slash], objectstore.S3Options{})
	if err != nil {
		return nil, "", err
	}
	data, err := store.Get(ctx, argument[slash+1:], maxDumpedObjectBytes)
	if err != nil {
		return nil, "", err
	}
	memory, name := vfs.NewMem(vfs.MemOptions{}), argument[slash:]
	return memory, name, vfs.WriteFile(memory, name, data, false)
}
