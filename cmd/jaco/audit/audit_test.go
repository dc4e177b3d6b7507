package audit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/spool"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/signedlog"
)

func listOf(t *testing.T, claims ...proof.BundleClaim) *claimList {
	t.Helper()
	list, err := spool.NewList[proof.BundleClaim]()
	check(t, err)
	t.Cleanup(func() { check(t, list.Close()) })
	for _, claim := range claims {
		check(t, list.Append(claim))
	}
	return list
}

// TestBundleReportShowsRefusedClaims checks that the table of claims marks refused claims and gives
// the reason.
func TestBundleReportShowsRefusedClaims(t *testing.T) {
	var out strings.Builder
	err := showBundleReport(&out, &proof.BundleReport{RootChecked: true}, listOf(t,
		proof.BundleClaim{Number: 1, Index: 4, Commits: 2, Signers: []string{"alice"}},
		proof.BundleClaim{Number: 2, Index: 9, Refused: "unsigned: it carries no signature"},
	), "table")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"alice", "refused: unsigned: it carries no signature"} {
		if strings.Count(out.String(), want) != 1 {
			t.Errorf("want %q exactly once in:\n%s", want, out.String())
		}
	}
}

func TestBundleReportNamesTagSigners(t *testing.T) {
	var out strings.Builder
	check(t, showBundleReport(&out, &proof.BundleReport{}, listOf(t,
		proof.BundleClaim{Number: 1, Commits: 1, Tags: []proof.BundleTag{{Signer: "carol"}}},
		proof.BundleClaim{Number: 2, Commits: 1, Signers: []string{"alice"}, Tags: []proof.BundleTag{{Signer: "bob"}, {}, {Signer: "bob"}}},
	), "table"))
	for _, want := range []string{"  carol (tag)\n", "  alice, bob (tag)\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("want %q in:\n%s", want, out.String())
		}
	}
}

func TestBundleReportListsRequests(t *testing.T) {
	var out strings.Builder
	check(t, showBundleReport(&out, &proof.BundleReport{Requests: []proof.BundleRequest{
		{Entry: 7, Tag: "exec/shop/web/1", Signer: "alice", Command: "seed", Verified: true, PolicyVersion: 2},
		{Entry: 9, Tag: "run/shop/bill/1", Signer: "alice", Problem: "no signature found"},
	}}, listOf(t), "table"))
	const want = "entry 7: tag exec/shop/web/1 is signed by alice under policy version 2: seed\n" +
		"entry 9: tag run/shop/bill/1 is NOT verified: no signature found\n"
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("got:\n%s", out.String())
	}
}

// TestStreamedReportEqualsWholeReport compares the output of a report that is encoded claim by claim
// with the output of the same report encoded at once.
func TestStreamedReportEqualsWholeReport(t *testing.T) {
	awkward := "a\nclaims: []\n  \"claims\": []\n\n"
	claims := []proof.BundleClaim{
		{Number: 1, Time: signedlog.Noon, Commit: signing.Hash{1}, Signers: []string{"alice", "bob"}, Tags: []proof.BundleTag{{ID: signing.Hash{2}, Name: "approve/shop/1"}}},
		{Number: 2, Tags: []proof.BundleTag{}, Refused: awkward},
		{Number: 3, Tags: []proof.BundleTag{}, Reanchored: true, Reapproved: []string{"shop"}, Promotions: []signing.UnitPromotion{{
			Unit: "shop", Promotion: signing.Promotion{
				Receipts: []signing.CountedReceipt{{By: signing.Approval{Signer: "ci", Commit: signing.Hash{3}},
					From: signedlog.Noon}},
				Overrides: []signing.Override{{Reason: strings.Repeat("a long reason ", 20)}},
			},
		}}},
	}
	for _, format := range []string{"json", "yaml"} {
		for count := range len(claims) + 1 {
			report := &proof.BundleReport{Name: awkward, Claims: claims[:0], Warnings: []string{awkward}}
			var got, want strings.Builder
			check(t, showBundleReport(&got, report, listOf(t, claims[:count]...), format))
			report.Claims = claims[:count]
			_, err := cli.EncodeOutput(&want, format, report)
			check(t, err)
			if diff := cmp.Diff(want.String(), got.String()); diff != "" {
				t.Errorf("%s with %d claims (-want +got):\n%s", format, count, diff)
			}
		}
	}
}

func TestVerifyStreamEnds(t *testing.T) {
	bundle := signedlog.New(t).Bundle
	endless := func(_ context.Context, w io.Writer) (err error) {
		for err == nil {
			_, err = w.Write(bundle)
		}
		return err
	}
	_, err := verifyStream(t.Context(), proof.BundleOptions{}, endless)
	if _, failed := errors.AsType[*proof.VerificationError](err); !failed {
		t.Errorf("an invalid bundle: %v", err)
	}

	lost := fmt.Errorf("connection lost: %w", io.ErrUnexpectedEOF)
	for _, sent := range []int{0, len(bundle) / 2, len(bundle)} {
		_, err = verifyStream(t.Context(), proof.BundleOptions{}, func(_ context.Context, w io.Writer) error {
			_, err := w.Write(bundle[:sent])
			return errors.Join(err, lost)
		})
		if !errors.Is(err, lost) {
			t.Errorf("an export that fails after %d bytes: %v", sent, err)
		}
	}

	ctx, interrupt := context.WithCancel(t.Context())
	_, err = verifyStream(ctx, proof.BundleOptions{}, func(ctx context.Context, w io.Writer) error {
		interrupt()
		return endless(ctx, w)
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupted export: %v", err)
	}
}
