import ClusterMetadata
import Platform
import TestSupport
import Testing

@testable import chronik

struct LinkCutOverTests {
    private func response(_ found: [Difference]?, obstacles: [String] = []) -> JSONValue {
        var members: JSONFields = [
            ("obstacles", .strings(obstacles)), ("warnings", .array([])), ("topics", .array([])),
        ]
        if let found { members.append(("differences", .array(found.map(\.json)))) }
        return .object(members)
    }

    private func review(_ response: JSONValue) throws -> PromotionReview {
        try PromotionReview(AdminDocument(response), Differences(in: response))
    }

    @Test func `a refusal has the options that accept what is left, ready for a shell`() {
        let found = [
            Difference(.topic, "a", .loses, .decision, "a is missing"),
            Difference(.positions, "it's mine", .skips, .decision, "a group would skip"),
            Difference(.user, "eve", .differs, .decision, "eve is missing"),
            Difference(.records, "b", .loses, .waiting, "b is behind"),
        ]
        let refusal = Differences(in: response(found), accepting: ["topic:a"]).refusal("no")
        expectEqual(refusal?.message, "no: a group would skip")
        expectEqual(refusal?.remedy?.hasSuffix(#"add --accept 'positions:it'\''s mine'"#), true)
    }

    @Test(arguments: [Difference.Resolution.waiting, .failover])
    func `only a decision can be accepted`(resolution: Difference.Resolution) {
        let found = [Difference(.records, "a", .loses, resolution, "a differs")]
        expectEqual(Differences(in: response(found), accepting: ["records:a"]).stopping.count, 1)
    }

    @Test func `a kind of a later release still stops`() {
        let entry = JSONValue.object(["id": .string("later:a"), "stops": .bool(true)])
        let differences = Differences(in: .object(["differences": .array([entry])]))
        expectEqual(differences.obstacles.map(\.id), ["later:a"])
    }

    @Test func `the fence waits for a new topic, and not for running clients`() throws {
        let found = [
            Difference(.records, "a", .loses, .waiting, "a is written to"),
            Difference(.topic, "b", .loses, .waiting, "b is not mirrored yet"),
        ]
        let review = try review(response(found, obstacles: found.map(\.detail)))
        expectEqual(review.preconditions, ["b is not mirrored yet"])
        expectNil(review.refusal(mayWait: true))
        #expect(review.refusal(mayWait: false) != nil)
    }

    @Test(arguments: [
        ("topic a is still written to on the source; stop its producers", true),
        ("a-0 has an open transaction on the source; let it end, or abort it there", true),
        ("the source does not list topic a, so it can only fail over", false),
        ("topic a is paused; resume it", false),
    ])
    func `release 0.3.0 is waited for only if that helps`(obstacle: String, helps: Bool) throws {
        let review = try review(response(nil, obstacles: [obstacle]))
        expectEqual((review.refusal(mayWait: true) == nil), helps)
    }

    /// The partition was promoted at offset 100, and no offset changes in translation.
    private func replaces(
        _ theirs: Int64,
        at time: Int64? = nil,
        with offset: Int64,
        _ origin: ReturningPosition.Origin
    ) -> Bool {
        ReturningPosition(offset: offset, origin: origin, promotionOffset: 100)
            .replaces(.init(offset: theirs, time: time), with: offset)
    }

    @Test func `an imported position replaces none`() {
        expectTrue(!replaces(10, with: 50, .imported))
        expectTrue(!replaces(90, with: 50, .imported))
    }

    @Test func `a position that was set here replaces Kafka's in both directions`() {
        expectTrue(replaces(50, with: 70, .setHere(time: 5)))
        expectTrue(replaces(50, with: 20, .setHere(time: 5)))
    }

    @Test func `a second copy leaves a group that has gone on at the source`() {
        expectTrue(!replaces(120, with: 110, .setHere(time: 5)))
        expectTrue(!replaces(80, at: 6, with: 70, .setHere(time: 5)))
    }

    @Test func `a position of unknown origin only moves forward`() {
        expectTrue(replaces(50, with: 70, .unknown))
        expectTrue(!replaces(50, with: 20, .unknown))
    }
}
