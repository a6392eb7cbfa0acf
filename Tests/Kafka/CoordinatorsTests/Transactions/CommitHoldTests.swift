import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import Coordinators

struct `A hold on commits` {
    private let harness = TransactionHarness()

    @Test(arguments: TransactionProtocol.both)
    func `responds to EndTxn, and sends its markers at the release`(
        spoken: TransactionProtocol
    ) throws {
        let producer = try harness.begin(spoken)
        let held = harness.hold(1)
        expectEqual(harness.replies[held]?.code, ErrorCode.none)
        try expectEqual(harness.call(.end(.commit, producer, spoken)).code, ErrorCode.none)
        #expect(harness.markers.isEmpty)
        expectTrue(!harness.release(2))
        expectTrue(harness.actions.isEmpty)
        expectTrue(harness.release(1))
        harness.settle()
        expectEqual(harness.markers, harness.expectedMarkers(.commit, spoken.marking(producer)))
        expectEqual(harness.metadata?.state, .completeCommit)
    }

    @Test func `lets aborts pass`() throws {
        let producer = try harness.begin(.original)
        _ = harness.hold(1)
        try harness.call(.end(.abort, producer, .original))
        expectEqual(harness.markers, harness.expectedMarkers(.abort, producer))
        expectTrue(harness.release(1))
    }

    @Test func `begins only once a commit with some of its markers has them all`() throws {
        let producer = try harness.begin(.original)
        harness.markerErrors[TransactionHarness.b] = .notLeaderOrFollower
        try harness.call(.end(.commit, producer, .original))
        let held = harness.hold(1)
        harness.pass(200)
        harness.settle()
        expectNil(harness.replies[held])
        expectEqual(harness.markers.count, 1)
        harness.markerErrors = [:]
        harness.pass(200)
        harness.settle()
        expectEqual(harness.replies[held]?.code, ErrorCode.none)
        expectEqual(harness.markers.count, 2)
        // The same id's next transaction is held like any other.
        try harness.call(.add([TransactionHarness.a], producer, .original))
        try harness.call(.end(.commit, producer, .original))
        expectTrue(harness.markers.count == 2)
        expectTrue(harness.release(1))
    }

    @Test func `holds a commit whose record was still being written`() throws {
        let producer = try harness.begin(.original)
        harness.submit(.end(.commit, producer, .original))
        let held = harness.hold(1)
        harness.settle()
        expectTrue(harness.replies[held]?.code == ErrorCode.none)
        expectTrue(harness.markers.isEmpty)
    }

    @Test func `fails if a marker cannot be written in time`() throws {
        let producer = try harness.begin(.original)
        harness.markerErrors[TransactionHarness.b] = .notLeaderOrFollower
        try harness.call(.end(.commit, producer, .original))
        let held = harness.hold(1)
        harness.pass(1_000)
        expectTrue(harness.replies[held]?.code == .requestTimedOut)
        expectTrue(!harness.release(1))
    }

    enum End: CaseIterable { case expiry, newTerm, laterHold }

    @Test(arguments: End.allCases)
    func `that ends early lets the markers go, and is reported as broken`(end: End) throws {
        let producer = try harness.begin(.original)
        _ = harness.hold(1)
        try harness.call(.end(.commit, producer, .original))
        switch end {
        case .expiry:
            harness.pass(2_999)
            #expect(harness.actions.isEmpty)
            harness.pass(1)
        case .newTerm: harness.failOver(toSameNode: true)
        case .laterHold: expectNil(harness.replies[harness.hold(2)])
        }
        harness.settle()
        expectTrue(harness.markers.count == 2)
        expectTrue(!harness.release(1))
        expectEqual(harness.release(2), (end == .laterHold))
    }
}
