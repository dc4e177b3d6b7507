package transfer

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/xattr"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// receive writes the requested files. It then creates hard links and sets the times of directories,
// which is possible only after all files exist.
func (p *puller) receive() error {
	for _, e := range p.list {
		if !p.isExtraLink(e) && p.isUnchanged(e) {
			name := string(e.GetPath())
			p.remember(p.previous[name])
			if known := p.previousHashes[name]; known != nil {
				p.hashes[name] = known
				p.remembered += len(known)
			}
			p.finished += e.GetUsed()
		}
	}
	p.progress(p.finished, p.size)
	for e := range p.requested {
		if err := p.receiveFile(e); err != nil {
			return err
		}
		p.finished += e.GetUsed()
		p.progress(p.finished, p.size)
	}
	if _, err := p.stream.Recv(); !errors.Is(err, io.EOF) {
		if err == nil {
			err = fmt.Errorf("%w: unexpected data after the last requested file", ErrMalformed)
		}
		return err
	}
	if err := p.createHardLinks(); err != nil {
		return err
	}
	for _, e := range slices.Backward(p.list) {
		if isDirectory(e) {
			if err := p.setTime(e); err != nil {
				return err
			}
		}
	}
	if err := unix.Syncfs(int(p.tree.root.Fd())); err != nil {
		return fmt.Errorf("flush the copy to disk: %w", err)
	}
	return nil
}

// receiveFile writes the changed blocks of one file, and then its metadata.
//
// Beyond the end of this node's copy, the source must send every block in order, including holes. A
// file therefore grows only by blocks that were received, which bounds the memory for its hashes.
func (p *puller) receiveFile(e *requestedFile) error {
	changed := map[int64]writtenBlock{}
	name := string(e.GetPath())
	blocks := (p.local[name].GetSize() + blockSize - 1) / blockSize
	var file *os.File
	defer func() {
		if file != nil {
			file.Close()
		}
	}()
	for {
		m, err := p.stream.Recv()
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("%w: the stream ended in the middle of %q", ErrMalformed, name)
		}
		if err != nil {
			return err
		}
		if (m.GetBlock() != nil || m.GetEnd().GetEntry() != nil) && file == nil && kindOf(e.CopyEntry) == unix.S_IFREG {
			if file, err = p.root.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600); err != nil {
				return err
			}
		}
		switch end := m.GetEnd(); {
		case m.GetBlock() != nil && kindOf(e.CopyEntry) != unix.S_IFREG: // the source's file has become a regular file; the next pass creates it
		case m.GetBlock() != nil:
			b := m.GetBlock()
			index := b.GetOffset() / blockSize
			if index > blocks {
				return fmt.Errorf("%w: the data skips from block %d to block %d of %q", ErrMalformed, blocks, index, name)
			}
			blocks = max(blocks, index+1)
			if err := p.write(file, b); err != nil {
				return fmt.Errorf("write %q: %w", name, err)
			}
			if e.GetSize() >= largeFile {
				changed[index] = writtenBlock{hashOf(b.GetData()), int64(len(b.GetData())) + b.GetZeros()}
			}
		case end == nil:
			return fmt.Errorf("%w: empty response for %q", ErrMalformed, name)
		case file != nil && end.GetEntry().GetSize() > blocks*blockSize:
			return p.setMetadata(e.CopyEntry, &jacov1.CopyEnd{}, file) // the file was truncated while it was read
		default:
			if file != nil && end.GetEntry().GetSize() >= largeFile {
				p.rememberHashes(e, end.GetEntry().GetSize(), changed)
			}
			return p.setMetadata(e.CopyEntry, end, file)
		}
	}
}

// writtenBlock describes a block that was written.
type writtenBlock struct {
	hash   [hashSize]byte
	length int64
}

// rememberHashes records the block hashes of a large file that was just written, so that the next
// pass need not read it again.
func (p *puller) rememberHashes(q *requestedFile, size int64, changed map[int64]writtenBlock) {
	length := hashBytes(size)
	if int64(p.remembered)+length > maxHashes {
		return
	}
	hashes := make([]byte, length)
	q.mu.Lock()
	known := copy(hashes, q.hashes)
	q.mu.Unlock()
	for at := int64(0); at < length; at += hashSize {
		block, is := changed[at/hashSize]
		if is && block.length != min(blockSize, size-at/hashSize*blockSize) || !is && at >= int64(known) {
			return // the file was truncated while it was read, so the local data past that point is stale
		}
		if is {
			copy(hashes[at:], block.hash[:])
		}
	}
	p.remembered += len(hashes)
	p.hashes[string(q.GetPath())] = hashes
}

// write writes one block to a file. It checks the free disk space after every spaceCheckBytes.
func (p *puller) write(file *os.File, b *jacov1.CopyBlock) error {
	n := int64(len(b.GetData()))
	if b.GetOffset() < 0 || b.GetOffset()%blockSize != 0 || n > blockSize || b.GetZeros() < 0 || b.GetZeros() > blockSize || (n > 0) == (b.GetZeros() > 0) {
		return fmt.Errorf("%w: %d bytes and %d zeros at %d", ErrMalformed, n, b.GetZeros(), b.GetOffset())
	}
	p.received += n
	if p.unchecked += n + b.GetZeros(); p.unchecked >= spaceCheckBytes {
		p.unchecked = 0
		if err := p.checkSpace(spaceCheckBytes); err != nil {
			return err
		}
	}
	if b.GetHole() && b.GetZeros() > 0 {
		err := unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, b.GetOffset(), b.GetZeros())
		if err == nil || !errors.Is(err, unix.ENOTSUP) {
			return err
		}
	}
	data := b.GetData()
	if n == 0 {
		data = make([]byte, b.GetZeros())
	}
	_, err := file.WriteAt(data, b.GetOffset())
	return err
}

// setMetadata sets a file's size, owner, mode, extended attributes and modification time.
func (p *puller) setMetadata(listed *jacov1.CopyEntry, end *jacov1.CopyEnd, file *os.File) error {
	e, name := end.GetEntry(), string(listed.GetPath())
	if p.final && (e == nil || e.GetChanged() != listed.GetChanged()) {
		return fmt.Errorf("the volume is still being written to: %q has changed", name)
	}
	if e == nil {
		return nil // the file is gone; the next pass handles it
	}
	if string(e.GetPath()) != name || e.GetSize() < 0 {
		return fmt.Errorf("%w: received %q instead of %q", ErrMalformed, e.GetPath(), name)
	}
	if kindOf(e) != kindOf(listed) {
		return nil // the file changed its type; the next pass handles it
	}
	if file != nil {
		if err := file.Truncate(e.GetSize()); err != nil {
			return fmt.Errorf("write %q: %w", name, err)
		}
	} else if !isDirectory(e) && p.local[name] == nil {
		if err := p.makeSpecial(e); err != nil {
			return fmt.Errorf("create %q: %w", name, err)
		}
	}
	if err := p.setAttributes(e, end.GetAttributes()); err != nil {
		return fmt.Errorf("set the attributes of %q: %w", name, err)
	}
	if err := p.setTime(e); err != nil {
		return err
	}
	p.remember(e)
	return nil
}

// makeSpecial creates a symbolic link, FIFO, socket or device node.
func (p *puller) makeSpecial(e *jacov1.CopyEntry) error {
	directory, base, err := p.tree.parent(string(e.GetPath()))
	if err != nil {
		return err
	}
	if kindOf(e) == unix.S_IFLNK {
		return unix.Symlinkat(string(e.GetTarget()), directory, base)
	}
	return unix.Mknodat(directory, base, kindOf(e)|0o600, int(e.GetDevice())) //nolint:gosec // a device number from stat
}

const permissions = 0o7777

// setAttributes sets the owner, mode and extended attributes. The owner must come first, because
// chown clears setuid bits and file capabilities.
func (p *puller) setAttributes(e *jacov1.CopyEntry, attributes []*jacov1.CopyAttribute) error {
	directory, base, err := p.tree.parent(string(e.GetPath()))
	if err != nil {
		return err
	}
	if err := unix.Fchownat(directory, base, int(e.GetUid()), int(e.GetGid()), unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	if kindOf(e) == unix.S_IFLNK {
		return nil
	}
	if err := unix.Fchmodat(directory, base, e.GetMode()&permissions, 0); err != nil {
		return err
	}
	wanted := xattr.Attributes{}
	for _, a := range attributes {
		wanted[a.GetName()] = a.GetValue()
	}
	file, err := openAt(directory, base, unix.O_PATH)
	if err != nil {
		return err
	}
	defer file.Close()
	err = xattr.Write(xattr.Path(int(file.Fd())), wanted)
	if errors.Is(err, xattr.ErrNotAllowed) {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return err
}

// setTime sets a file's modification time.
func (p *puller) setTime(e *jacov1.CopyEntry) error {
	name := string(e.GetPath())
	directory, base, err := p.tree.parent(name)
	if err != nil {
		return err
	}
	times := []unix.Timespec{{Nsec: unix.UTIME_OMIT}, unix.NsecToTimespec(e.GetModified())}
	if err := unix.UtimesNanoAt(directory, base, times, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return fmt.Errorf("set the time of %q: %w", name, err)
	}
	return nil
}

// createHardLinks creates the additional hard links of files.
func (p *puller) createHardLinks() error {
	for _, e := range p.list {
		if !p.isExtraLink(e) {
			continue
		}
		name, first := string(e.GetPath()), p.firstLink[e.GetInode()]
		one, err := p.tree.stat(first)
		if errors.Is(err, fs.ErrNotExist) && !p.final {
			continue // removed on the source during the pass
		}
		if err != nil {
			return err
		}
		if other, err := p.tree.stat(name); err == nil {
			if other.GetInode() == one.GetInode() {
				continue
			}
			if err := p.root.Remove(name); err != nil {
				return err
			}
		}
		if err := p.root.Link(first, name); err != nil {
			return err
		}
	}
	return nil
}
