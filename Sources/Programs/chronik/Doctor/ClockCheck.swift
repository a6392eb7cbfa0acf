import HTTP
import Platform

/// Compares the clocks of the nodes' hosts and of this machine, by the Date header of admin ports.
enum ClockCheck {
    /// The header counts whole seconds.
    private static let toleranceMilliseconds: Milliseconds = 2_000
    private static let months = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ]

    static func findings(
        at adminPorts: [HTTPURL],
        _ options: ConnectionOptions,
        output: Output,
        on platform: any HostPlatform
    ) async throws -> [Finding] {
        let http = try options.httpClient(name: "clocks", timeoutMilliseconds: 3_000)
        let authorities = BrokerCredentials(authorities: BrokerCredentials(options).authorities)
        var (findings, offsets): ([Finding], [(host: String, milliseconds: Milliseconds)]) = (
            [], []
        )
        for url in adminPorts {
            var request = HTTPRequest(.get, url.appending("livez"))
            request.allowsProxy = false
            let before = platform.clock.wallMilliseconds
            let port = PortConnection(
                AdminEndpoint(withoutLoginAt: url),
                authorities,
                output: output
            )
            let header = try? await port.send(request, with: http).headers["date"]
            guard let time = header.flatMap(milliseconds) else {
                let remedy = "run this on that node"
                findings.append(
                    Finding(
                        .skipped,
                        "clock",
                        "\(url.authority) does not give its time",
                        remedy: remedy
                    )
                )
                continue
            }
            // The node read its clock between the two readings here, and truncated it to the
            // second.
            let (least, most) = (time - platform.clock.wallMilliseconds, time + 1_000 - before)
            offsets.append((url.host, Milliseconds(least > 0 ? least : min(0, most))))
        }
        return findings + (offsets.isEmpty ? [] : [compare(offsets)])
    }

    /// The offsets are relative to this machine's clock.
    static func compare(_ offsets: [(host: String, milliseconds: Milliseconds)]) -> Finding {
        let clocks = ([(host: "this machine", milliseconds: 0)] + offsets).sorted {
            $0.milliseconds < $1.milliseconds
        }
        let (slowest, fastest) = (clocks[0], clocks[clocks.count - 1])
        let spread = fastest.milliseconds - slowest.milliseconds
        guard spread > toleranceMilliseconds else {
            return Finding(
                .ok,
                "clock",
                "\(counted(offsets.count, "host")) and this machine agree within a few seconds"
            )
        }
        return Finding(
            .warning,
            "clock",
            "\(fastest.host) is \(spread.wholeSeconds) s ahead of \(slowest.host)",
            remedy:
                "synchronize them with NTP; timestamps, retention and tokens depend on the clock"
        )
    }

    /// Reads `Sun, 06 Nov 1994 08:49:37 GMT`.
    static func milliseconds(_ header: String) -> Int64? {
        let words = header.split(separator: " ").map(String.init)
        guard words.count == 6, let month = months.firstIndex(of: words[2]) else { return nil }
        let text = "\(words[3])-\(String(101 + month).dropFirst())-\(words[1])T\(words[4])Z"
        return PointInTime.milliseconds(text, now: 0)
    }
}
