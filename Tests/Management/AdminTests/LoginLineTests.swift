import TestSupport
import Testing

@testable import Admin

struct LoginLineTests {
    private typealias Line = LoginLine<Int>

    private static let limit = 48

    /// A line whose requests are numbered in the order of their arrival.
    private struct Port {
        var line = Line(limit: LoginLineTests.limit)
        var arrived = 0
        var begun: [Int] = []
        var displaced: [Int] = []

        @discardableResult
        mutating func send(
            _ count: Int = 1,
            from host: String,
            as user: String,
            password: UInt8 = 0,
            places: Int = 1
        ) -> Int {
            for _ in 0..<count {
                arrived += 1
                let source = LoginClaim.Source(host: host, user: Array(user.utf8))
                displaced += line.join(
                    arrived,
                    as: LoginClaim(source: source, secret: [password], places: places)
                )
                if let next = line.takeNext() { begun.append(next) }
            }
            return arrived
        }

        mutating func end(_ count: Int, from host: String, as user: String, places: Int = 1) {
            for _ in 0..<count {
                let source = LoginClaim.Source(host: host, user: Array(user.utf8))
                line.leave(LoginClaim(source: source, secret: [0], places: places))
                if let next = line.takeNext() { begun.append(next) }
            }
        }
    }

    @Test func `logins are bounded per address and in all`() {
        var port = Port()
        port.send(100, from: "a", as: "ada")
        expectEqual(port.begun, Array(1...Line.turnsPerHost))
        expectEqual(port.displaced, Array(Self.limit + 1...100))
        for host in 0..<100 { port.send(from: "\(host)", as: "ada") }
        expectEqual(port.begun.count, Line.turns)
        expectEqual(port.arrived - port.displaced.count, Self.limit)
    }

    @Test func `beyond its turns, an address waits in order`() {
        var port = Port()
        port.send(20, from: "a", as: "ada")
        port.end(4, from: "a", as: "ada")
        expectEqual(port.begun, Array(1...20))
        expectEqual(port.displaced, [])
    }

    @Test(arguments: [("a", "bob"), ("d", "ada"), ("a", "ada")])
    func `a line full of one wrong password keeps out no other address, name or password`(
        host: String,
        user: String
    ) {
        var port = Port()
        func guess() {
            for _ in 0..<50 { for from in "abc" { port.send(from: "\(from)", as: "ada") } }
        }
        guess()
        let right = port.send(from: host, as: user, password: 1)
        for _ in 0..<3 {
            guess()
            for from in "abc" { port.end(Line.turnsPerHost, from: "\(from)", as: "ada") }
        }
        expectTrue(!port.displaced.contains(right))
        expectContains(port.begun, right)
    }

    @Test func `a body takes places while it waits, and loses them to smaller logins`() {
        var port = Port()
        port.send(Line.turnsPerHost, from: "a", as: "ada")
        let large = port.send(2, from: "a", as: "ada", places: 16)
        expectEqual(port.displaced, [])
        port.send(16, from: "a", as: "bob")
        expectEqual(port.displaced, [large])
    }

    @Test func `bodies that are being checked do not fill the line, and leave no place taken`() {
        var port = Port()
        port.send(3, from: "a", as: "ada", places: Self.limit / 3)
        port.send(from: "b", as: "bob")
        expectEqual(port.begun, [1, 2, 3, 4])
        port.end(3, from: "a", as: "ada", places: Self.limit / 3)
        port.end(1, from: "b", as: "bob")
        let last = port.send(Self.limit + 1, from: "a", as: "ada")
        expectEqual(port.displaced, [last])
    }
}
