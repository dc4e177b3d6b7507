package diskstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/bbolt"

	"github.com/jaco-sh/jaco/cluster"
)

// TestCheckBoltWhileProcessesStart repeatedly opens a store while child processes are being
// started. If a child inherited the file lock, the next open would wait for it, which would advance
// the test's fake clock.
func TestCheckBoltWhileProcessesStart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "objects.db")
	ctx, stop := context.WithCancel(t.Context())
	var starts sync.WaitGroup
	defer starts.Wait()
	defer stop()
	starts.Go(func() {
		for ctx.Err() == nil {
			_ = exec.CommandContext(ctx, "true").Run()
		}
	})
	synctest.Test(t, func(t *testing.T) {
		for range 300 {
			store, err := OpenObjects(path)
			if err != nil {
				t.Fatal(err)
			}
			if err := store.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if !time.Now().Equal(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)) {
			t.Error("a lock was waited for")
		}
	})
}

// TestCheckBoltFindsMisplacedPage gives one leaf page the content of another. bbolt panics when it opens
// such a file for writing.
func TestCheckBoltFindsMisplacedPage(t *testing.T) {
	const pageSize, pageIDSize = 4096, 8
	path := filepath.Join(t.TempDir(), "test.db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{PageSize: pageSize, NoFreelistSync: true})
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		bucket, err := tx.CreateBucket([]byte("test"))
		for i := 0; i < 500 && err == nil; i++ {
			err = bucket.Put(fmt.Appendf(nil, "%03d", i), fmt.Appendf(nil, "value %03d %50s", i, ""))
		}
		return err
	})
	if err := errors.Join(err, db.Close(), CheckBolt(path, time.Second)); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	leaf := func(value string) []byte {
		start := bytes.Index(data, []byte(value)) / pageSize * pageSize
		return data[start+pageIDSize : start+pageSize]
	}
	copy(leaf("value 250"), leaf("value 000"))
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := CheckBolt(path, time.Second); !errors.Is(err, cluster.ErrCorrupt) {
		t.Errorf("CheckBolt: %v", err)
	}
}
