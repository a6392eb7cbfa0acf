/// Keys of the console's JSON that keep the name under which they were released.
enum ReleasedKey {
    static let error = "problem"
    static let errors = "problems"
}
