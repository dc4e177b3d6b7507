package firewall

import (
	"context"
	"errors"
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

const (
	// bufferBytes is the size of both socket buffers. A transaction is sent in one write, and its
	// replies queue up while the kernel executes it. 4,000 networks need about 2 MiB.
	bufferBytes = 16 << 20
	// elementsPerMessage limits the set elements in one message of a transaction, because the
	// length of a netlink attribute has 16 bits.
	elementsPerMessage = 400
)

// link is a netlink connection to nf_tables, in the network namespace of the thread that opened it.
// A link is not safe for concurrent use. After an error it may hold unread replies, and must be
// discarded.
type link struct {
	batch *nftables.Conn
	conn  *netlink.Conn
	port  uint32 // netlink port, which the kernel includes in change notifications
}

func openLink() (*link, error) {
	l := &link{}
	var err error
	l.batch, err = nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(conn *netlink.Conn) error {
		l.conn = conn
		return nil
	}))
	if err != nil {
		return nil, fmt.Errorf("open nf_tables: %w", err)
	}
	if err := l.prepare(); err != nil {
		return nil, errors.Join(fmt.Errorf("open nf_tables: %w", err), l.close())
	}
	return l, nil
}

func (l *link) prepare() error {
	if err := l.conn.SetReadBuffer(bufferBytes); err != nil {
		return fmt.Errorf("set the read buffer: %w", err)
	}
	if err := l.conn.SetWriteBuffer(bufferBytes); err != nil {
		return fmt.Errorf("set the write buffer: %w", err)
	}
	raw, err := l.conn.SyscallConn()
	if err != nil {
		return err
	}
	var bound error
	err = raw.Control(func(fd uintptr) {
		var address unix.Sockaddr
		if address, bound = unix.Getsockname(int(fd)); bound == nil {
			if own, ok := address.(*unix.SockaddrNetlink); ok {
				l.port = own.Pid
			}
		}
	})
	return errors.Join(err, bound)
}

func (l *link) close() error { return l.batch.CloseLasting() }

// bindContext closes the link once ctx is done, which makes its calls fail. The caller must call the
// returned function afterwards. That function reports whether the link can be reused.
//
// A deadline would not do: nftables.Conn.Flush retries a failed read for as long as replies are waiting.
func (l *link) bindContext(ctx context.Context) (usable func() bool) {
	return context.AfterFunc(ctx, func() {
		_ = l.conn.Close() // the link is discarded
	})
}

func stringAttribute(number uint16, value string) netlink.Attribute {
	return netlink.Attribute{Type: number, Data: append([]byte(value), 0)}
}

// request sends an nf_tables request and returns the replies.
func (l *link) request(message uint16, flags netlink.HeaderFlags, attributes ...netlink.Attribute) ([]netlink.Message, error) {
	data, err := netlink.MarshalAttributes(attributes)
	if err != nil {
		return nil, err
	}
	header := []byte{unix.NFPROTO_INET, unix.NFNETLINK_V0, 0, 0}
	return l.conn.Execute(netlink.Message{
		Header: netlink.Header{Type: messageType(message), Flags: netlink.Request | flags},
		Data:   append(header, data...),
	})
}

func messageType(message uint16) netlink.HeaderType {
	return netlink.HeaderType(unix.NFNL_SUBSYS_NFTABLES<<8 | message)
}

// generation returns the kernel's ruleset generation. Every transaction increments the generation,
// whichever table it changes and whichever program sends it.
func (l *link) generation() (uint32, error) {
	messages, err := l.request(unix.NFT_MSG_GETGEN, 0)
	if err != nil {
		return 0, fmt.Errorf("read the generation: %w", err)
	}
	for _, m := range messages {
		if len(m.Data) < headerLength {
			continue
		}
		attributes, err := netlink.UnmarshalAttributes(m.Data[headerLength:])
		if err != nil {
			return 0, fmt.Errorf("decode the generation: %w", err)
		}
		for _, a := range attributes {
			if kind(a) == unix.NFTA_GEN_ID {
				return number(a.Data), nil
			}
		}
	}
	return 0, errors.New("read the generation: missing from the kernel's reply")
}

func kernelTable() *nftables.Table {
	return &nftables.Table{Name: tableName, Family: nftables.TableFamilyINet}
}

// remove deletes the table.
func (l *link) remove() error {
	l.batch.DelTable(kernelTable())
	return l.batch.Flush()
}

// replace writes t, after deleting the current table if it exists. It uses one transaction, so
// packets never see a partial or missing table.
func (l *link) replace(t *Table, exists bool) error {
	table := kernelTable()
	if exists {
		l.batch.DelTable(table)
	}
	l.batch.AddTable(table)
	for i := range t.sets {
		s := kernelSet(&t.sets[i], i)
		if err := l.batch.AddSet(s, nil); err != nil {
			return fmt.Errorf("encode set %s: %w", s.Name, err)
		}
		if err := l.elements(l.batch.SetAddElements, s, t.sets[i].elements); err != nil {
			return err
		}
	}
	chains := make([]*nftables.Chain, len(t.chains))
	for i := range t.chains {
		chains[i] = l.batch.AddChain(kernelChain(&t.chains[i]))
	}
	for i := range t.chains {
		for _, r := range t.chains[i].rules {
			l.batch.AddRule(&nftables.Rule{Table: table, Chain: chains[i], Exprs: r.exprs})
		}
	}
	return l.batch.Flush()
}

// updateElements adds and removes set elements in one transaction.
func (l *link) updateElements(t *Table, changes []setChange) error {
	for _, c := range changes {
		s := kernelSet(&t.sets[c.set], c.set)
		if err := l.elements(l.batch.SetDeleteElements, s, c.remove); err != nil {
			return err
		}
		if err := l.elements(l.batch.SetAddElements, s, c.add); err != nil {
			return err
		}
	}
	return l.batch.Flush()
}

func (l *link) elements(write func(*nftables.Set, []nftables.SetElement) error, s *nftables.Set, elements []element) error {
	out := make([]nftables.SetElement, 0, min(elementsPerMessage, len(elements)))
	for i, e := range elements {
		if out = append(out, nftables.SetElement{Key: []byte(e.key)}); len(out) < elementsPerMessage && i < len(elements)-1 {
			continue
		}
		if err := write(s, out); err != nil {
			return fmt.Errorf("encode elements of set %s: %w", s.Name, err)
		}
		out = out[:0]
	}
	return nil
}

// kernelSet converts a set to the nftables library's type. The parameter number identifies the set
// within a transaction.
func kernelSet(s *set, number int) *nftables.Set {
	k := &nftables.Set{Table: kernelTable(), ID: uint32(number + 1), Name: s.name}
	types := make([]nftables.SetDatatype, len(s.fields))
	for i, f := range s.fields {
		switch f {
		case ipv4Address():
			types[i] = nftables.TypeIPAddr
		case portNumber():
			types[i] = nftables.TypeInetService
		default:
			types[i] = nftables.TypeIFName
		}
	}
	if k.KeyType = types[0]; len(types) > 1 {
		k.KeyType = nftables.MustConcatSetType(types...)
	} else if s.fields[0].name == ifname().name {
		k.KeyByteOrder = binaryutil.NativeEndian // so that nft prints the keys as interface names
	}
	return k
}

func kernelChain(c *chain) *nftables.Chain {
	k := &nftables.Chain{Table: kernelTable(), Name: c.name}
	if c.base != nil {
		policy := nftables.ChainPolicyAccept
		k.Type = nftables.ChainType(c.base.kind)
		k.Hooknum = new(nftables.ChainHook(c.base.hook.number))
		k.Priority = new(nftables.ChainPriority(c.base.priority.value))
		k.Policy = &policy
	}
	return k
}
