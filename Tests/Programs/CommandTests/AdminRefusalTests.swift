import Platform
import TestSupport
import Testing

@testable import chronik

struct AdminRefusalTests {
    private func code(
        _ status: Int,
        _ message: String,
        sent: String? = nil
    ) throws -> AdminClient.Refusal.Code? {
        let body: JSONValue =
            sent.map { .object(["error": .string(message), "code": .string($0)]) }
            ?? .object(["error": .string(message)])
        return try unwrap(AdminClient.Refusal(status: status, body: body)).code
    }

    @Test func `the code decides, whatever the text`() throws {
        try expectEqual(code(404, "x", sent: "unknown_route"), .unknownRoute)
        try expectEqual(code(503, "x", sent: "kept_replicas_moving"), .keptReplicasMoving)
        try expectEqual(code(404, "no such path in the bucket", sent: "not_found"), nil)
        try expectEqual(code(503, "a topic is kept for undo", sent: "unavailable"), nil)
        try expectEqual(code(404, "no such path", sent: "of_a_later_release"), nil)
    }

    @Test func `an error of a released node gets its code from its text`() throws {
        let kept = "node 3 has 2 replicas that are kept for undo; they move while it drains"
        try expectEqual(code(404, "no such path; expected one of /ready"), .unknownRoute)
        try expectEqual(code(404, "there is no node 9"), nil)
        try expectEqual(code(503, kept), .keptReplicasMoving)
        try expectEqual(code(409, kept), nil)
    }
}
