import Platform
import Synchronization

/// Records logins, refusals and administrative changes; it may be called on any thread.
///
/// Changes are always written. The other events are limited per kind, principal and address, so a
/// client can neither flood the log nor use up another client's lines. The number of events that a
/// window suppressed is logged when it ends.
package final class AuditLog: Sendable {
    package static let windowNanoseconds = Nanoseconds.seconds(10)
    package static let linesPerWindow = 20
    /// The maximum clients per kind and window; the events of further clients are counted as
    /// `User:*`.
    package static let maxClients = 2_048

    private struct Source: Hashable {
        let principal: Principal
        let host: String
    }

    private struct Window {
        /// In the order of their first events.
        var tallies: [(client: ClientIdentity, events: Int)] = []
        var indexes: [Source: Int] = [:]
        var untrackedEvents = 0

        /// Counts an event; true if it is to be written.
        mutating func admit(_ client: ClientIdentity) -> Bool {
            let source = Source(principal: client.principal, host: client.host)
            if let index = indexes[source] {
                tallies[index].events += 1
                return tallies[index].events <= linesPerWindow
            }
            guard tallies.count < maxClients else {
                untrackedEvents += 1
                return false
            }
            indexes[source] = tallies.count
            tallies.append((client, 1))
            return true
        }
    }

    private let loop: EventLoop
    private let sink: any AuditSink
    private let counters: [AuditEvent.Kind: Counter]
    private let suppressed: Counter
    /// A kind has a window, and a timer that ends it, only from its first event on.
    private let windows = Mutex<[AuditEvent.Kind: Window]>([:])

    /// `loop` runs the timers that end windows.
    package init(loop: EventLoop, metrics: MetricsRegistry, sink: any AuditSink) {
        self.loop = loop
        self.sink = sink
        counters = AuditEvent.Kind.allCases.reduce(into: [:]) { counters, kind in
            counters[kind] = metrics.counter(
                "chronik_audit_events_total",
                "Logins, failed logins, refusals and administrative changes.",
                labels: ["event": kind.rawValue]
            )
        }
        suppressed = metrics.counter(
            "chronik_audit_suppressed_events_total",
            "Audit events that were counted but not logged, because a client caused too many."
        )
    }

    /// A client has authenticated as `client.principal`; an anonymous one has not, and is ignored.
    package func login(_ client: ClientIdentity, mechanism: String) {
        guard client.principal != .anonymous else { return }
        writeLimited(.login, client, .login(mechanism: mechanism))
    }

    /// Records a failed authentication.
    ///
    /// - Parameters:
    ///   - client: The client with its principal from before the attempt, so that claiming other
    ///     names cannot gain it more lines.
    ///   - user: The name that the client claimed, if it got that far.
    ///   - mechanism: The SASL mechanism, or the other method that the client used.
    ///   - reason: The reason, which must never contain a password, a proof or a token.
    package func loginFailed(
        _ client: ClientIdentity,
        user: String?,
        mechanism: String,
        reason: String
    ) {
        let details = AuditEvent.Details.loginFailed(
            user: user,
            mechanism: mechanism,
            reason: reason
        )
        writeLimited(.loginFailed, client, details)
    }

    /// `request`, an API or an admin route, needed an operation that the client is not allowed.
    package func refused(
        _ client: ClientIdentity,
        request: String,
        _ operation: AclOperation,
        on type: ResourceType,
        _ name: String
    ) {
        writeLimited(.refused, client, .refused(request: request, operation, type, name: name))
    }

    /// `request` changed `resource`, such as `topic:orders`; `detail` says how, without secrets.
    package func changed(
        _ client: ClientIdentity,
        request: String,
        resource: String,
        detail: String = ""
    ) {
        counters[.changed]?.increment()
        sink.write(
            AuditEvent(client, .changed(request: request, resource: resource, detail: detail))
        )
    }

    private func writeLimited(
        _ kind: AuditEvent.Kind,
        _ client: ClientIdentity,
        _ details: AuditEvent.Details
    ) {
        counters[kind]?.increment()
        let (isFirst, isAdmitted) = windows.withLock { windows in
            (windows[kind] == nil, windows[kind, default: Window()].admit(client))
        }
        if isAdmitted { sink.write(AuditEvent(client, details)) } else { suppressed.increment() }
        guard isFirst else { return }
        loop.execute { [weak self, loop] in
            _ = loop.schedule(in: Self.windowNanoseconds) { [weak self] in
                self?.endWindow(of: kind)
            }
        }
    }

    private func endWindow(of kind: AuditEvent.Kind) {
        guard let window = windows.withLock({ $0.removeValue(forKey: kind) }) else { return }
        for (client, events) in window.tallies where events > Self.linesPerWindow {
            sink.write(AuditEvent(client, .suppressed(kind, count: events - Self.linesPerWindow)))
        }
        guard window.untrackedEvents > 0 else { return }
        let others = ClientIdentity(principal: Principal(user: "*"), host: "*", listener: "")
        sink.write(AuditEvent(others, .suppressed(kind, count: window.untrackedEvents)))
    }
}
