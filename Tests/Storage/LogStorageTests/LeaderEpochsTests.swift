import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

struct LeaderEpochsTests {
    private func epochs(_ entries: [(Int32, Int64)]) -> LeaderEpochs {
        var epochs = LeaderEpochs()
        for (epoch, offset) in entries {
            epochs.append(LeaderEpoch(epoch), startingAt: Offset(offset))
        }
        return epochs
    }

    private func end(_ epochs: LeaderEpochs, _ epoch: Int32, current: Int32 = 7) -> [Int64] {
        let response = epochs.endOffset(
            of: LeaderEpoch(epoch),
            current: LeaderEpoch(current),
            logEnd: Offset(100)
        )
        return [Int64(response.epoch.rawValue), response.end.rawValue]
    }

    @Test func `an epoch ends where the next one begins, the last at the log's end`() {
        let known = epochs([(2, 0), (3, 10), (7, 40)])
        expectEqual(end(known, 2), [2, 10])
        expectEqual(end(known, 3), [3, 40])
        expectEqual(end(known, 7), [7, 100])
    }

    @Test func `for an epoch without records the result is the epoch before it`() {
        let known = epochs([(2, 0), (3, 10), (7, 40)])
        for epoch in [4, 5, 6] as [Int32] { expectEqual(end(known, epoch), [3, 40]) }
    }

    @Test func `a position from before the first record is no truncation`() {
        // A client that read an empty log in epoch 1 goes on at 0, wherever epoch 2 has written.
        expectEqual(end(epochs([(2, 0), (3, 10)]), 1), [1, 0])
        expectEqual(end(LeaderEpochs(), 1, current: 2), [1, 100])
        expectEqual(end(LeaderEpochs(), 2, current: 2), [2, 100])
    }

    @Test func `a position of an epoch that wrote nothing is no truncation`() {
        let known = epochs([(2, 0), (3, 10)])
        expectEqual(end(known, 4, current: 6), [3, 100])
        expectEqual(end(known, 6, current: 6), [6, 100])
    }

    @Test func `epochs above the leader's are unknown`() {
        let known = epochs([(2, 0), (3, 10)])
        expectEqual(end(known, 4, current: 3), [-1, -1])
        expectEqual(end(known, 8), [-1, -1])
        expectEqual(end(known, -1), [-1, -1])
        expectEqual(LeaderEpochs().latest, .none)
        expectEqual(known.latest, LeaderEpoch(3))
    }

    @Test func `an epoch that did not write leaves no trace, an older one is not taken in`() {
        let known = epochs([(1, 0), (2, 10), (3, 10), (3, 20), (2, 30)])
        expectEqual(known.entries.map(\.epoch.rawValue), [1, 3])
        expectEqual(known.entries.map(\.startOffset.rawValue), [0, 10])
    }

    @Test func `cutting keeps the epoch that the offset lies in`() {
        for (offset, kept) in [
            (0, [1, 2, 3]), (9, [1, 2, 3]), (10, [2, 3]), (19, [2, 3]), (20, [3]), (99, [3]),
        ] as [(Int64, [Int32])] {
            var known = epochs([(1, 0), (2, 10), (3, 20)])
            known.truncate(before: Offset(offset))
            expectEqual(known.entries.map(\.epoch.rawValue), kept, "\(offset)")
        }
    }

    // MARK: Divergence (KIP-595)

    @Test func `a client whose log agrees gets no diverging epoch`() throws {
        let fixture = try LogFixture()
        for term in [1, 1, 3, 3] as [Int32] { fixture.append(LogFixture.batch(), term: term) }
        for (offset, epoch) in [(1, 1), (2, 1), (3, 3), (4, 3)] as [(Int64, Int32)] {
            let found = fixture.log.divergence(
                offset: Offset(offset),
                epoch: LeaderEpoch(epoch),
                current: LeaderEpoch(3)
            )
            expectNil(found, "\(offset) of epoch \(epoch)")
        }
    }

    @Test func `a client whose log went another way learns where it diverges`() throws {
        let fixture = try LogFixture()
        for term in [1, 1, 3, 3] as [Int32] { fixture.append(LogFixture.batch(), term: term) }
        let longer = fixture.log.divergence(
            offset: Offset(3),
            epoch: LeaderEpoch(1),
            current: LeaderEpoch(3)
        )
        expectEqual(longer?.epoch, LeaderEpoch(1))
        expectEqual(longer?.endOffset, Offset(2))
        let other = fixture.log.divergence(
            offset: Offset(3),
            epoch: LeaderEpoch(2),
            current: LeaderEpoch(3)
        )
        expectEqual(other?.epoch, LeaderEpoch(1))
        expectEqual(other?.endOffset, Offset(2))
        let beyond = fixture.log.divergence(
            offset: Offset(9),
            epoch: LeaderEpoch(3),
            current: LeaderEpoch(3)
        )
        expectEqual(beyond?.epoch, LeaderEpoch(3))
        expectEqual(beyond?.endOffset, Offset(4))
    }
}
