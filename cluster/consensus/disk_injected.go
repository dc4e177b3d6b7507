package consensus

import "github.com/hashicorp/raft"

// injectedDisk calls Config.Disk before each write that needs space.
type injectedDisk struct {
	disk
	before func() error
}

func (d injectedDisk) StoreLogs(entries []*raft.Log) error {
	if err := d.before(); err != nil {
		return err
	}
	return d.disk.StoreLogs(entries)
}

func (d injectedDisk) Set(key, value []byte) error {
	if err := d.before(); err != nil {
		return err
	}
	return d.disk.Set(key, value)
}

func (d injectedDisk) SetUint64(key []byte, value uint64) error {
	if err := d.before(); err != nil {
		return err
	}
	return d.disk.SetUint64(key, value)
}
