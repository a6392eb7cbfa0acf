import Foundation
import KafkaMessages
import Platform
import Security
import Simulator
import TestSupport
import Testing

@testable import NodeCore

struct AuditLogTests {
    private let simulation = Simulation(seed: 1)
    private let platform: SimulatedPlatform
    private let sink = RecordedAudit()
    private let metrics = MetricsRegistry()
    private let audit: AuditLog

    init() {
        platform = SimulatedPlatform(simulation, host: "node")
        audit = AuditLog(loop: platform.loops[0], metrics: metrics, sink: sink)
    }

    private func client(_ user: String, at host: String = "10.0.0.1") -> ClientIdentity {
        ClientIdentity(principal: Principal(user: user), host: host, listener: "OUTSIDE")
    }

    private func refuse(_ client: ClientIdentity) {
        audit.refused(client, request: "produce", .write, on: .topic, "t")
    }

    @Test func `a flood is cut and counted, and hides no other client`() {
        let (loud, quiet) = (client("loud"), client("quiet"))
        for _ in 0..<500 { refuse(loud) }
        refuse(quiet)
        refuse(client("loud", at: "10.0.0.2"))
        audit.login(loud, mechanism: "PLAIN")
        expectEqual(sink.events.count, AuditLog.linesPerWindow + 3)
        _ = simulation.run(for: AuditLog.windowNanoseconds.rawValue + .seconds(1))
        expectEqual(
            Array(sink.events.dropFirst(AuditLog.linesPerWindow + 3)),
            [AuditEvent(loud, .suppressed(.refused, count: 480))]
        )
        let text = metrics.prometheusText()
        expectContains(text, "chronik_audit_events_total{event=\"refused\"} 502\n")
        expectContains(text, "chronik_audit_suppressed_events_total 480\n")
        refuse(loud)
        expectEqual(sink.events.count, AuditLog.linesPerWindow + 5)
    }

    @Test func `claiming other names gives a client no more lines`() {
        for number in 0..<100 {
            let stranger = client("ANONYMOUS")
            audit.loginFailed(stranger, user: "u\(number)", mechanism: "PLAIN", reason: "wrong")
        }
        expectEqual(sink.events.count, AuditLog.linesPerWindow)
    }

    @Test func `clients beyond the table are counted together`() {
        for number in 0..<AuditLog.maxClients + 7 { refuse(client("u\(number)")) }
        _ = simulation.run(for: AuditLog.windowNanoseconds.rawValue + .seconds(1))
        expectEqual(sink.events.count, AuditLog.maxClients + 1)
        expectEqual(sink.events.last?.details, .suppressed(.refused, count: 7))
    }

    @Test func `changes are never dropped, and anonymous connections are no logins`() {
        audit.login(client("ANONYMOUS"), mechanism: "SSL")
        for _ in 0..<100 {
            audit.changed(client("a"), request: "deleteTopics", resource: "topic:t")
        }
        expectEqual(sink.events.count, 100)
    }

    @Test(arguments: [
        "", "a b", "x principal=User:admin", "a\" host=\"b", "a\\", "a\r\nINFO audit: login",
        "\u{1b}[2J", "a\u{2028}b", "\u{202e}nimda", "\u{430}dmin", "\u{1f600}", "\u{7f}\u{0}",
        "\u{5d3}\u{5df}", "jose\u{301}",
    ])
    func `a client's text is one quoted ASCII value that reads back whole`(text: String) throws {
        let value = AuditLogger.value(String(wireBytes: text.utf8))
        expectTrue(value.utf8.allSatisfy { (0x20..<0x7f).contains($0) })
        let read = try JSONDecoder().decode([String].self, from: Data("[\(value)]".utf8))
        expectEqual(read.map { Array($0.utf8) }, [Array(text.utf8)])
    }

    @Test func `a plain word stays as it is, and a long one is cut`() {
        expectEqual(AuditLogger.value("User:alice"), "User:alice")
        let kept = String(repeating: "x", count: AuditLogger.maxValueLength)
        expectEqual(AuditLogger.value(kept + "x"), "\"\(kept)...\"")
    }
}
