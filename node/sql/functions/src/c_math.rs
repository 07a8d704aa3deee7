//! Replaces the C library's math functions by ones that give the same bits on every machine.
//!
//! `f64::exp` calls C's `exp`, whose last bit depends on the library's version and on the processor. This module
//! defines such symbols, and the linker prefers them to the system's. So every call in the program comes here: those
//! of DataFusion's and Spark's functions, of constant folding and of the planner's estimates alike. A test fails if
//! the binary imports an inexact function from the system; add that function here.
//!
//! Neither crate below has a result that depends on the processor.
//!
//! - `fpmath` errs by less than 0.501 units in the last place, and so nearly always agrees with other engines.
//! - `libm` errs by up to one, which shows: its `exp(1)` is not e, and its `pow(10, -5)` is not `1e-5`. It serves
//!   only where it has the classic algorithm that glibc and Java have too.
//!
//! `sqrt`, `fma`, `fmod` and the roundings have one right result, and need no replacement.

#![allow(unsafe_code)] // For `no_mangle`. Each function has the signature that C gives its name.

use std::mem::MaybeUninit;

use libm::Libm;

/// Defines a C function for `double` and its twin for `float`. In the body, `Float` is the type of each.
macro_rules! define {
    ($($double:ident, $float:ident: |$($argument:ident),+| $body:expr;)+) => {$(
        define!($double($($argument),+) -> f64 = $body);
        define!($float($($argument),+) -> f32 = $body);
    )+};
    ($name:ident($($argument:ident),+) -> $type:ty = $body:expr) => {
        const _: () = {
            type Float = $type;

            #[unsafe(no_mangle)]
            extern "C" fn $name($($argument: Float),+) -> Float {
                $body
            }
        };
    };
}

define! {
    exp, expf: |x| fpmath::exp(x);
    expm1, expm1f: |x| Libm::<Float>::expm1(x);
    log, logf: |x| fpmath::ln(x);
    log1p, log1pf: |x| Libm::<Float>::log1p(x);
    log2, log2f: |x| fpmath::log2(x);
    log10, log10f: |x| fpmath::log10(x);
    pow, powf: |x, y| fpmath::pow(x, y);
    // An optimised build turns `pow(2, x)` and `pow(10, x)` into these, which must not change the result.
    exp2, exp2f: |x| fpmath::pow(2.0, x);
    exp10, exp10f: |x| fpmath::pow(10.0, x);
    // This one is correctly rounded.
    cbrt, cbrtf: |x| Libm::<Float>::cbrt(x);
    hypot, hypotf: |x, y| fpmath::hypot(x, y);
    sin, sinf: |x| fpmath::sin(x);
    cos, cosf: |x| fpmath::cos(x);
    tan, tanf: |x| fpmath::tan(x);
    asin, asinf: |x| fpmath::asin(x);
    acos, acosf: |x| fpmath::acos(x);
    atan, atanf: |x| fpmath::atan(x);
    atan2, atan2f: |y, x| fpmath::atan2(y, x);
    sinh, sinhf: |x| Libm::<Float>::sinh(x);
    cosh, coshf: |x| Libm::<Float>::cosh(x);
    tanh, tanhf: |x| fpmath::tanh(x);
    asinh, asinhf: |x| fpmath::asinh(x);
    acosh, acoshf: |x| fpmath::acosh(x);
    atanh, atanhf: |x| fpmath::atanh(x);
}

// An optimised build joins `sin` and `cos` of one value into these.

#[unsafe(no_mangle)]
extern "C" fn sincos(x: f64, sine: &mut MaybeUninit<f64>, cosine: &mut MaybeUninit<f64>) {
    sine.write(fpmath::sin(x));
    cosine.write(fpmath::cos(x));
}

#[unsafe(no_mangle)]
extern "C" fn sincosf(x: f32, sine: &mut MaybeUninit<f32>, cosine: &mut MaybeUninit<f32>) {
    sine.write(fpmath::sin(x));
    cosine.write(fpmath::cos(x));
}

/// Apple's names for the calls that an optimised build makes.
#[cfg(target_os = "macos")]
mod apple {
    define! {
        __exp10, __exp10f: |x| fpmath::pow(10.0, x);
    }

    #[repr(C)]
    struct SineAndCosine<Float>(Float, Float);

    #[unsafe(no_mangle)]
    extern "C" fn __sincos_stret(x: f64) -> SineAndCosine<f64> {
        SineAndCosine(fpmath::sin(x), fpmath::cos(x))
    }

    #[unsafe(no_mangle)]
    extern "C" fn __sincosf_stret(x: f32) -> SineAndCosine<f32> {
        SineAndCosine(fpmath::sin(x), fpmath::cos(x))
    }
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use proptest::num::{f32 as floats, f64 as doubles};
    use proptest::prelude::*;

    #[test]
    fn well_known_values_are_the_nearest_doubles() {
        assert_eq!(black_box(1_f64).exp(), std::f64::consts::E);
        assert_eq!(black_box(10_f64).ln(), std::f64::consts::LN_10);
        assert_eq!(black_box(-1_f64).acos(), std::f64::consts::PI);
        // glibc misses 1e23, so this also shows that the calls come here.
        for exponent in -30..=30 {
            let power: f64 = format!("1e{exponent}").parse().unwrap();
            assert_eq!(black_box(10_f64).powf(f64::from(exponent)), power);
            assert_eq!(power.log10(), f64::from(exponent));
        }
    }

    macro_rules! call_all {
        ($x:ident, $y:ident) => {
            black_box([$x.exp(), $x.exp_m1(), $x.exp2(), $x.ln(), $x.ln_1p(), $x.log2(), $x.log10(), $x.cbrt()]);
            black_box([$x.sin(), $x.cos(), $x.tan(), $x.asin(), $x.acos(), $x.atan(), $x.sinh(), $x.cosh()]);
            black_box([$x.tanh(), $x.asinh(), $x.acosh(), $x.atanh(), $x.powf($y), $x.hypot($y), $x.atan2($y)]);
        };
    }

    proptest! {
        /// A panic in a C function would end the peer.
        #[test]
        fn no_value_panics(x in doubles::ANY, y in doubles::ANY, a in floats::ANY, b in floats::ANY) {
            call_all!(x, y);
            call_all!(a, b);
        }
    }
}
