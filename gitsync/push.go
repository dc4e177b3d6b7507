package gitsync

import (
	"bytes"
	"compress/zlib"
	"context"
	"crypto/sha1" //nolint:gosec // git's pack checksum is SHA-1
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/format/pktline"

	"github.com/jaco-sh/jaco/signing"
)

// ErrMoved is returned by Push if the branch was updated concurrently.
var ErrMoved = errors.New("the branch has moved")

// ErrRefused is returned by Push if the server rejects the push.
var ErrRefused = errors.New("push refused")

// Push atomically updates the branch from one commit to another, and uploads the given objects. It
// fails with ErrMoved if the branch no longer points to the first commit. The objects are not added
// to the mirror. Push is for bots; nodes never call it.
func (m *Mirror) Push(ctx context.Context, from, to signing.Hash, objects []signing.Object) error {
	m.fetching.Lock()
	defer m.fetching.Unlock()
	err := m.push(ctx, "refs/heads/"+m.config.Repository.Branch, from, to, objects)
	if errors.Is(err, ErrRefused) {
		// Servers report a concurrent push in many different ways, so check the head.
		if head, listErr := m.listHead(ctx); listErr == nil && head != from {
			err = ErrMoved
		}
	}
	if err != nil {
		return fmt.Errorf("push to %s: %w", m.config.Repository.URL, err)
	}
	return nil
}

// PushTag creates a tag for an object that the server has. It is for bots; nodes never call it.
func (m *Mirror) PushTag(ctx context.Context, name string, tag signing.Object) error {
	m.fetching.Lock()
	defer m.fetching.Unlock()
	id, err := signing.HashObject(tag)
	if err == nil {
		err = m.push(ctx, tagRefs+name, signing.Hash{}, id, []signing.Object{tag})
	}
	if err != nil {
		return fmt.Errorf("push the tag %s to %s: %w", name, m.config.Repository.URL, err)
	}
	return nil
}

// push updates the branch, or creates another ref if "from" is zero.
func (m *Mirror) push(ctx context.Context, ref string, from, to signing.Hash, objects []signing.Object) error {
	var remote dialer = localDialer{m.config.Repository.URL}
	if m.remote != nil {
		remote = m.remote
	}
	c, err := remote.dial(ctx, receivePack)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // everything needed has been read
	refs, err := readAdvertisement(c)
	if err != nil {
		return err
	}
	head, err := refs.head(m.config.Repository.Branch)
	if err != nil {
		return err
	}
	if !from.IsZero() && head != from {
		return ErrMoved
	}
	request, err := pushRequest(refs.capabilities, ref, from, to, objects)
	if err != nil {
		return err
	}
	answer, err := c.request(request)
	if err != nil {
		return err
	}
	stream := newPackStream(answer)
	stream.started = true // the response to a push has no acknowledgements
	const most = mebibyte
	report, err := io.ReadAll(&capReader{r: stream, left: most, what: "the push response", limit: most})
	if err != nil {
		return c.explain(err)
	}
	return readReport(report, stream.messages.String())
}

// pushRequest builds a git-receive-pack request: the ref update, followed by the pack.
func pushRequest(capabilities, ref string, from, to signing.Hash, objects []signing.Object) ([]byte, error) {
	offered := strings.Fields(capabilities)
	if !slices.Contains(offered, "side-band-64k") || !slices.Contains(offered, "report-status") {
		return nil, fmt.Errorf("%w: the server's git is too old (no side-band-64k or report-status)", ErrUnreachable)
	}
	var request bytes.Buffer
	e := pktline.NewEncoder(&request)
	err := errors.Join(e.EncodeString(fmt.Sprintf("%s %s %s\x00 report-status side-band-64k %s", from, to, ref, agent)), e.Flush())
	if err := errors.Join(err, writeObjects(&request, objects)); err != nil {
		return nil, fmt.Errorf("write push request: %w", err)
	}
	return request.Bytes(), nil
}

// writeObjects writes a pack without deltas.
func writeObjects(w io.Writer, objects []signing.Object) error {
	sum := sha1.New() //nolint:gosec // as above
	both := io.MultiWriter(w, sum)
	header := binary.BigEndian.AppendUint32([]byte("PACK\x00\x00\x00\x02"), uint32(len(objects))) //nolint:gosec // the objects fit in memory, so the count fits in 32 bits
	if _, err := both.Write(header); err != nil {
		return err
	}
	for _, o := range objects {
		// The first byte holds the type and the low four bits of the size. Each further byte holds
		// seven bits.
		size := uint64(len(o.Data))
		start := binary.AppendUvarint(nil, size>>4)
		first := byte(o.Type)<<4 | byte(size&0xf)
		if size>>4 == 0 {
			start = []byte{first}
		} else {
			start = append([]byte{first | 0x80}, start...)
		}
		if _, err := both.Write(start); err != nil {
			return err
		}
		z := zlib.NewWriter(both)
		_, err := z.Write(o.Data)
		if err := errors.Join(err, z.Close()); err != nil {
			return err
		}
	}
	_, err := w.Write(sum.Sum(nil))
	return err
}

// readReport parses the server's status report for a push. The parameter messages holds the output
// of the server's hooks and branch protection, which is added to the error for a rejected push.
func readReport(report []byte, messages string) error {
	lines := pktline.NewScanner(bytes.NewReader(report))
	took := false
	for lines.Scan() {
		line := strings.TrimSpace(string(lines.Bytes()))
		switch {
		case line == "unpack ok", line == "":
		case strings.HasPrefix(line, "ok "):
			took = true
		default:
			if messages != "" {
				line += "; the server says: " + messages
			}
			return fmt.Errorf("%w: %s", ErrRefused, printable([]byte(line)))
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("%w: read the push response: %w", ErrUnreachable, err)
	}
	if !took {
		return fmt.Errorf("%w: the server did not report the result of the push", ErrUnreachable)
	}
	return nil
}
