// Crashes in the way that its argument names.
struct Log(Vec<u32>);

impl Log {
    fn first(&self) -> u32 { *self.0.first().unwrap() }
    fn last(&self) -> u32 { *self.0.last().unwrap() }
    fn term(&self, index: usize) -> u32 { self.0[index] }
    fn check(&self) { assert!(self.0.len() > 0); }
    fn poke(&self) { unsafe { std::ptr::write_volatile(8 as *mut u32, 1) } }
}

fn main() {
    let log = Log(vec![]);
    match std::env::args().nth(1).unwrap().as_str() {
        "first" => println!("{}", log.first()),
        "last" => println!("{}", log.last()),
        "index" => println!("{}", log.term(std::process::id() as usize)),
        "thread" => std::thread::spawn(move || log.check()).join().unwrap(),
        _ => log.poke(),
    }
}
