import ClusterMetadata
import NodeCore
import Platform

/// Why nothing expires by time on this node; lengths are in milliseconds, negative for behind.
enum ClockIssue: Equatable {
    case noMajority
    case differsFromMajority(by: Milliseconds)
    case jumped(by: Milliseconds)
    case advancedWhileDown(by: Milliseconds, wait: Milliseconds)
    case unreadableRecord(path: String)

    static let kind = "clock"

    /// `skew` is how far the system clock is ahead of the reference; `isCompared` is true if the
    /// last comparison is recent.
    init?(_ trusted: TrustedTime, skew: Milliseconds, isCompared: Bool) {
        if abs(skew) > ClusterClock.maxSkew {
            self = isCompared ? .differsFromMajority(by: skew) : .noMajority
        } else if trusted.hasJumped {
            self = .jumped(by: Milliseconds(trusted.reference.rawValue - trusted.time.rawValue))
        } else if trusted.wait > 0 {
            self = .advancedWhileDown(by: trusted.step, wait: trusted.wait)
        } else {
            return nil
        }
    }

    func message(isStandalone: Bool) -> String {
        let clock = isStandalone ? "the system clock" : "the clock of most nodes"
        let accept =
            "if it is right, run `chronik config set --cluster"
            + " \(ClockAcceptance.key.name)=$(date +%s)`"
        return switch self {
        case .noMajority:
            "no majority of the nodes shows the same time, so this node expires nothing by time;"
                + " check NTP on every node"
        case .differsFromMajority(let length):
            "the system clock is \(Self.position(length)) that of most nodes, so this node expires"
                + " nothing by time; set it right, and check NTP"
        case .jumped(let length):
            "\(clock) has jumped, and is \(Self.position(length)) the last trusted time, so nothing"
                + " expires by time; set it right or, \(accept)"
        case .advancedWhileDown(let length, let wait):
            "\(clock) is \(Self.position(length)) the node's last use, so nothing expires by time"
                + " for another \(Self.text(wait)); until then set it right or, \(accept)"
        case .unreadableRecord(let path):
            "the trusted time in \(path) is unreadable, and may record a jump of the clock, so"
                + " nothing expires by time; check the disk and \(clock), and \(accept)"
                + " or, below feature level 4, delete that file"
        }
    }

    private static func position(_ length: Milliseconds) -> String {
        text(abs(length)) + (length < 0 ? " behind" : " ahead of")
    }

    private static func text(_ length: Milliseconds) -> String {
        let minutes = max(1, (length + 30_000) / 60_000)
        if minutes < 120 { return minutes == 1 ? "minute" : "\(minutes) minutes" }
        let hours = (minutes + 30) / 60
        return hours < 48 ? "\(hours) hours" : "\((hours + 12) / 24) days"
    }
}
