import TestSupport
import Testing

@testable import Admin

struct LoginLineTests {
    private typealias Line = LoginLine<Int>

    /// A line whose requests are numbered in the order of their arrival.
    private struct Port {
        var line = Line()
        var arrived = 0
        var begun: [Int] = []
        var displaced: [Int] = []

        @discardableResult
        mutating func send(_ count: Int = 1, from host: String, as user: String) -> Int {
            for _ in 0..<count {
                arrived += 1
                let claim = LoginClaim(host: host, user: Array(user.utf8))
                if let lost = line.join(arrived, as: claim) { displaced.append(lost) }
                if let next = line.takeNext() { begun.append(next) }
            }
            return arrived
        }

        mutating func end(_ count: Int, from host: String, as user: String) {
            for _ in 0..<count {
                line.leave(LoginClaim(host: host, user: Array(user.utf8)))
                if let next = line.takeNext() { begun.append(next) }
            }
        }
    }

    @Test func `logins are bounded per address and in all`() {
        var port = Port()
        port.send(100, from: "a", as: "ada")
        expectEqual(port.begun, Array(1...Line.turnsPerHost))
        expectEqual(port.displaced, Array(Line.limit + 1...100))
        for host in 0..<100 { port.send(from: "\(host)", as: "ada") }
        expectEqual(port.begun.count, Line.turns)
        expectEqual(port.arrived - port.displaced.count, Line.limit)
    }

    @Test func `beyond its turns, an address waits in order`() {
        var port = Port()
        port.send(20, from: "a", as: "ada")
        port.end(4, from: "a", as: "ada")
        expectEqual(port.begun, Array(1...20))
        expectEqual(port.displaced, [])
    }

    @Test(arguments: [("a", "bob"), ("d", "ada")])
    func `a full line of wrong passwords keeps no other address or name out`(
        host: String,
        user: String
    ) {
        var port = Port()
        func guess() {
            for _ in 0..<50 { for from in "abc" { port.send(from: "\(from)", as: "ada") } }
        }
        guess()
        let right = port.send(from: host, as: user)
        for _ in 0..<3 {
            guess()
            for from in "abc" { port.end(Line.turnsPerHost, from: "\(from)", as: "ada") }
        }
        expectTrue(!port.displaced.contains(right))
        expectContains(port.begun, right)
    }
}
