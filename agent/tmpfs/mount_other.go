//go:build !linux

package tmpfs

import "errors"

func inMemory(string) (bool, error) { return false, nil }

func mount(string) error { return errors.New("tmpfs is supported only on Linux") }
