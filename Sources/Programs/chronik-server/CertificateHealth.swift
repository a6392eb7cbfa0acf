import NodeCore
import Platform
import TLS

/// Reports to the health certificates that expire, and changed files that cannot be used.
struct CertificateHealth {
    let conditions: NodeConditions
    let clock: any Clock

    /// Reads `status` for each report; `use` names the port or the link in messages.
    func follow(_ use: String, _ status: @escaping @Sendable () -> CertificateStatus) {
        conditions.sample { [clock] in Self.expiry(in: status(), of: use, clock) }
        conditions.sample { Self.refusal(in: status(), of: use) }
    }

    /// For a use that may end, which `nil` reports.
    ///
    /// An expiry is only a warning: a link that still connects reports its own error.
    func set(_ use: String, to status: CertificateStatus?) {
        conditions.set(
            "certificate.\(use).expiry",
            to: status.flatMap { Self.expiry(in: $0, of: use, clock, canFail: false) }
        )
        conditions.set(
            "certificate.\(use).refusal",
            to: status.flatMap { Self.refusal(in: $0, of: use) }
        )
    }

    private static func expiry(
        in status: CertificateStatus,
        of use: String,
        _ clock: any Clock,
        canFail: Bool = true
    ) -> NodeCondition? {
        let now = clock.wall.rawValue / 1_000
        let failed = status.expiries.first { canFail && $0.isRequired && $0.validUntil <= now }
        guard let due = failed ?? status.expiries.first(where: { $0.isDue(at: now) }) else {
            return nil
        }
        let message =
            "\(use): \(due.description(at: now)); replace it, since new connections"
            + (due.isRequired ? " depend on it" : " may depend on it")
        return failed != nil
            ? NodeCondition(severity: .error, kind: "certificate_expired", message: message)
            : NodeCondition(severity: .warning, kind: "certificate_expiring", message: message)
    }

    private static func refusal(in status: CertificateStatus, of use: String) -> NodeCondition? {
        status.refusal.map {
            NodeCondition(
                severity: .warning,
                kind: "certificate_refused",
                message: "\(use): correct the changed certificate files before a restart: \($0)"
            )
        }
    }
}
